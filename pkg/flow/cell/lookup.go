package cell

import (
	"github.com/weirnet/weir/pkg/flow"
	"github.com/weirnet/weir/pkg/flow/drop"
	"github.com/weirnet/weir/pkg/policy"
	"github.com/weirnet/weir/pkg/policy/types"
)

// ruleAfterLookup returns the toFQDNs rule that would allow an audited connection if its pod had looked the name up
// through the proxy, or 0. The kernel does not know the names that were only watched.
func (m *sources) ruleAfterLookup(f *flow.Flow) types.RuleID {
	to := &f.Destination
	auditedEgress := f.Type == flow.Audit && f.Reason == drop.Policy && f.Direction == types.Egress
	if !auditedEgress || len(to.Names) == 0 || !to.Labels.HasWorld() {
		return 0
	}

	e := m.Endpoints.ByID(f.Endpoint)
	if id, _ := m.Names.LookupFor(f.Endpoint, to.Addr); e == nil || id != 0 { // the proxy saw the lookup
		return 0
	}

	for _, set := range m.Names.Sets() {
		if len(types.Selecting(set.Selectors, to.Names...)) < len(set.Selectors) {
			continue
		}

		id := set.IPv6
		if to.Addr.Is4() {
			id = set.IPv4
		}
		line := policy.MapState(e.Row().RealizedPolicy).Decide(types.Egress, id, to.PrefixIdentity, f.Protocol, policyPort(f))
		if line.Verdict != types.Allow {
			continue
		}

		if resolved, err := m.Policies.Resolve(e.Row().Subject()); err == nil && resolved.Policy.Egress.AllowsLookup(to.Names...) {
			return line.Rule
		}
	}
	return 0
}

// policyPort returns the number that rules match: the destination port, or the type of ICMP.
func policyPort(f *flow.Flow) uint16 {
	if f.Protocol.IsICMP() {
		return uint16(f.ICMPType)
	}
	return f.Destination.Port
}
