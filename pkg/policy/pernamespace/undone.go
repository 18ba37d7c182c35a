package pernamespace

import (
	"slices"

	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/policy/clauses"
	"github.com/weirnet/weir/pkg/policy/types"
)

// Opening is a rule of the user that undoes the tightening of a pod.
type Opening struct {
	Rule *types.Rule
	Text string // see Allows
}

// Openings returns the user's rules that allow a tightened pod strangers which its suggested policies do not.
// The default policies of many charts have such rules.
func (l Levels) Openings(pod labels.LabelArray, policies []*types.Policy) (openings []Opening) {
	if !l.Has(Tight) {
		return nil
	}

	var tightening, own []*types.Policy
	for _, p := range policies {
		if !p.Selects(pod) {
			continue
		}

		if isOfUser(p) {
			own = append(own, p)
		} else if place, _ := placeAndName(p); isSuggested(p) && l[place] == Tight {
			tightening = append(tightening, p)
		}
	}

	namespace, _ := pod.Get(labels.SourceK8s, labels.KeyPodNamespace)
	cluster, _ := pod.Get(labels.SourceK8s, labels.KeyCluster)
	suggested := clauses.Set{Clauses: clauses.Of(tightening...)}
	for _, c := range clauses.Of(own...) {
		isTightened := slices.ContainsFunc(tightening, func(p *types.Policy) bool { return p.Isolates(c.Direction) })
		isListed := len(openings) > 0 && openings[len(openings)-1].Rule == c.Rule
		if !isTightened || isListed || !c.Allows() || c.Rule.Tier == types.TierBaseline || isLookup(c) {
			continue
		}

		if strangers := Strangers(*c.Rule, namespace, cluster); strangers != "" && !suggested.CoversFor(pod, c) {
			openings = append(openings, Opening{c.Rule, Allows(*c.Rule, strangers)})
		}
	}
	return openings
}

// isLookup reports whether a clause is the usual one that lets pods ask any name server.
func isLookup(c clauses.Clause) bool {
	return c.Direction == types.Egress && c.Port != nil && c.Port.Port == 53 && c.Port.End <= 53
}
