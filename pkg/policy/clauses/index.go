package clauses

import (
	"slices"

	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/policy/types"
)

// index finds clauses by the subjects of their policies, so that two clusters are not compared clause by clause.
type index struct {
	*types.SubjectIndex
	byPolicy map[*types.Policy][]Clause
}

func newIndex(all []Clause) index {
	var policies []*types.Policy
	byPolicy := map[*types.Policy][]Clause{}
	for _, c := range all {
		if byPolicy[c.Policy] == nil {
			policies = append(policies, c.Policy)
		}
		byPolicy[c.Policy] = append(byPolicy[c.Policy], c)
	}
	return index{types.NewSubjectIndex(policies), byPolicy}
}

// has reports whether a clause of some policies meets a condition.
func (x index) has(policies []*types.Policy, meets func(Clause) bool) bool {
	return slices.ContainsFunc(policies, func(p *types.Policy) bool { return slices.ContainsFunc(x.byPolicy[p], meets) })
}

// coversFor is Set.CoversFor.
func (x index) coversFor(pod labels.LabelArray, narrow Clause) bool {
	return slices.ContainsFunc(x.Candidates(pod), func(p *types.Policy) bool {
		return p.Selects(pod) && Set{Clauses: x.byPolicy[p]}.CoversFor(pod, narrow)
	})
}
