package router

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"

	"github.com/weirnet/weir/pkg/service/speaker"
)

// FailoverGroup is the traffic of a policy that leaves through one of its candidates at a time.
type FailoverGroup struct {
	Policy     string
	Key        string     // the same on all nodes
	Address    netip.Addr // that moves with the gateway; zero: each sends from its own
	Candidates []string

	Sources []netip.Addr // this node's own addresses for the group
	Problem string       // why this node, if it is a candidate, cannot serve it; empty: its rules are in the kernel
}

// name is that under which the speakers know the group.
func (g FailoverGroup) name() string {
	if g.Address.IsValid() {
		return g.Address.String()
	}
	return g.Key
}

// merge joins the groups that share a moving address. Their gateway must be a candidate of each.
// The second result has the policies that share no candidate with the earlier ones, and so get no gateway.
func merge(groups []FailoverGroup) (merged []speaker.EgressGroup, disjoint []string) {
	byName := map[string]speaker.EgressGroup{}
	for _, g := range slices.SortedFunc(slices.Values(groups), func(a, b FailoverGroup) int { return cmp.Compare(a.Key, b.Key) }) {
		m, shared := byName[g.name()]
		switch {
		case !shared || len(m.Candidates) == 0:
			m = speaker.EgressGroup{
				Name:       g.name(),
				Policy:     g.Policy,
				Candidates: slices.Sorted(slices.Values(g.Candidates)),
				Address:    g.Address,
				Sources:    g.Sources,
				Problem:    g.Problem,
			}
		case len(g.Candidates) == 0: // its packets are dropped, and must not take the others with them
		default:
			common := slices.DeleteFunc(slices.Clone(m.Candidates), func(node string) bool { return !slices.Contains(g.Candidates, node) })
			if len(common) == 0 {
				disjoint = append(disjoint, g.Policy)
				continue
			}
			m.Candidates = common
			m.Problem = cmp.Or(m.Problem, g.Problem)
		}
		byName[m.Name] = m
	}

	for _, name := range slices.Sorted(maps.Keys(byName)) {
		merged = append(merged, byName[name])
	}
	return merged, disjoint
}
