package wire

import (
	"cmp"
	"slices"

	"github.com/weirnet/weir/api/flow/v1"
)

// AllPolicies is the Detail of a ListPoliciesRequest that asks for every text.
const AllPolicies = "*"

// JoinPolicies joins the entries of one policy object, which come from its several specs or
// from several nodes. The result is sorted by id. The entries are changed.
func JoinPolicies(list []*flowv1.Policy) (out []*flowv1.Policy) {
	slices.SortStableFunc(list, func(a, b *flowv1.Policy) int { return cmp.Compare(a.Id, b.Id) })
	for _, p := range list {
		if len(out) == 0 || out[len(out)-1].Id != p.Id {
			out = append(out, p)
			continue
		}
		same := out[len(out)-1]
		same.Pods, same.Isolates = append(same.Pods, p.Pods...), append(same.Isolates, p.Isolates...)
	}
	for _, p := range out {
		slices.Sort(p.Pods)
		slices.Sort(p.Isolates)
		p.Pods, p.Isolates = slices.Compact(p.Pods), slices.Compact(p.Isolates)
	}
	return out
}
