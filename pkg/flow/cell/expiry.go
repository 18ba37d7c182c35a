package cell

import (
	"github.com/weirnet/weir/pkg/flow"
	"github.com/weirnet/weir/pkg/flow/drop"
	"github.com/weirnet/weir/pkg/policy"
	"github.com/weirnet/weir/pkg/policy/types"
)

// noteExpiry marks a denied connection that an expired DNS answer would have allowed.
func (m *sources) noteExpiry(f *flow.Flow) {
	to := &f.Destination
	deniedEgress := f.Reason == drop.Policy && f.Direction == types.Egress
	if !deniedEgress || f.Endpoint == 0 || !f.HasPeers() || !to.Labels.HasWorld() {
		return
	}

	id, expired := m.Names.LookupFor(f.Endpoint, to.Addr)
	if expired.IsZero() || expired.After(f.Time) || id == to.Identity {
		return
	}
	if f.L7 != nil && (f.L7.TLS == nil || types.Selecting(m.Names.SelectorsOf(id), f.L7.TLS.ServerName) == nil) {
		return
	}

	e := m.Endpoints.ByID(f.Endpoint)
	if e == nil {
		return
	}
	line := policy.MapState(e.Row().RealizedPolicy).Decide(types.Egress, id, to.PrefixIdentity, f.Protocol, policyPort(f))
	if line.Verdict != types.Deny {
		to.End = new(*to.End) // other flows share it
		to.AnswerExpired = expired
	}
}
