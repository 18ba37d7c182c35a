package budget

import (
	"maps"
	"net/netip"
	"slices"

	"go4.org/netipx"

	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/policy"
	"github.com/weirnet/weir/pkg/policy/types"
)

// identitiesPerName is one for each address family.
const identitiesPerName = 2

// cost is what policies take from every node.
type cost struct{ identities, prefixes int }

func (c cost) isWithin(limit cost) bool {
	return c.identities <= limit.identities && c.prefixes <= limit.prefixes
}

// Matters reports whether a change of a policy can change the result of Excess.
func Matters(p *types.Policy) bool {
	return slices.ContainsFunc(p.Rules, func(r types.Rule) bool {
		return slices.ContainsFunc(r.Peers, isCostly) || len(serverNames(r)) > 0 || isWide(r)
	})
}

func isCostly(p types.Peer) bool { return p.CIDR != nil || p.Name != "" }

// serverNames returns those of a rule that take identities, as the names of its peers do.
func serverNames(r types.Rule) []types.NameMatch {
	if r.L7 == nil || r.Direction != types.Egress {
		return nil
	}
	return r.L7.ServerNames
}

func eachRule(all Objects, visit func(p *types.Policy, r types.Rule)) {
	for _, policies := range all {
		for _, p := range policies {
			for _, r := range p.Rules {
				visit(p, r)
			}
		}
	}
}

// upperBound is the cost if nothing were shared or named twice. It is quick.
func upperBound(all Objects) (c cost) {
	eachRule(all, func(_ *types.Policy, r types.Rule) {
		c.identities += identitiesPerName * len(serverNames(r))
		for _, peer := range r.Peers {
			switch {
			case peer.CIDR != nil:
				c.prefixes += 1 + len(peer.CIDR.Except)
			case peer.Name != "":
				c.identities += identitiesPerName
			}
		}
	})
	c.identities += c.prefixes
	return c
}

// meter finds the cost of policies.
type meter struct {
	shareFrom int
	pods      *netipx.IPSet
}

func newMeter(shareFrom int, podPrefixes []netip.Prefix) meter {
	var b netipx.IPSetBuilder
	for _, p := range podPrefixes {
		b.AddPrefix(p)
	}
	pods, _ := b.IPSet() // it has all valid prefixes, also after an error
	return meter{shareFrom, pods}
}

func (m meter) cost(all Objects) cost {
	policies := slices.Concat(slices.Collect(maps.Values(all))...)
	var counted policy.Names
	for _, p := range policies {
		counted.Count(p, 1)
	}
	prefixes, leaders := counted.Prefixes(), counted.Leaders(m.shareFrom)

	c := cost{identities: identitiesPerName * len(types.NameSelectors(policies)), prefixes: len(prefixes)}
	for prefix, matchesPods := range prefixes {
		leader, isShared := leaders[prefix]
		if !isShared || leader == prefix || (matchesPods && m.pods.OverlapsPrefix(prefix)) { // the addresses of pods share nothing
			c.identities++
		}
	}
	return c
}

// linesPerIdentity estimates how much one more identity may add to the map of a pod. It assumes that all policies of a
// namespace select the same pod.
func linesPerIdentity(all Objects) int {
	byNamespace := map[string]int{}
	eachRule(all, func(p *types.Policy, r types.Rule) {
		if isWide(r) {
			byNamespace[p.Resource.Namespace] += policy.PortLines(r.Ports)
		}
	})

	most := byNamespace[""]
	for namespace, lines := range byNamespace {
		if namespace != "" {
			most = max(most, byNamespace[""]+lines)
		}
	}
	return min(most, widestRules)
}

var worlds = []labels.LabelArray{
	labels.NewLabelArray(labels.Reserved(labels.NameWorldIPv4)),
	labels.NewLabelArray(labels.Reserved(labels.NameWorldIPv6)),
}

// isWide reports whether a rule may select the identities of other policies. A rule for anybody needs no line for them.
func isWide(r types.Rule) bool {
	return slices.ContainsFunc(r.Peers, func(p types.Peer) bool {
		if p.CIDR != nil {
			return !p.CIDR.Prefix.IsSingleIP()
		}
		return p.Labels != nil && !policy.IsWildcard(p) && slices.ContainsFunc(worlds, p.Labels.Matches)
	})
}
