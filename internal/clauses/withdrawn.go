package clauses

import (
	"fmt"
	"slices"
	"strings"

	"github.com/weirnet/weir/pkg/policy/types"
)

// Change is two versions of a cluster's policies.
type Change struct {
	Before, After []*types.Policy
	Mode          types.Mode
}

// Withdrawn describes what the change stops allowing, in a line for each pair of ends. A new policy isolates its
// pods on purpose, so only the isolation that a replaced one gains is listed.
// A namespace limits the list to the policies that may select its pods.
func (change Change) Withdrawn(namespace string) []string {
	old, now := Of(change.Before...), Of(change.After...)
	isElsewhere := func(c Clause) bool {
		own := Namespace(c.Policy.Subject)
		return namespace != "" && own != "" && own != namespace
	}

	ports := map[[2]string][]string{} // by the texts before and after them
	add := func(c Clause, cause string) {
		line := [2]string{c.ends(), cause}
		ports[line] = append(ports[line], c.portAndRequest())
	}

	isolating := slices.DeleteFunc(slices.Clone(now), func(c Clause) bool { return !c.deniesByDefault() })
	for _, c := range slices.DeleteFunc(Set{Clauses: now}.Uncovered(old), isElsewhere) {
		if c.Allows() && (change.Mode == types.ModeAlways || c.Rule.Tier.Ordered() || mayBeIsolated(c, isolating)) {
			add(c, fmt.Sprintf("which %s allows at %s today", c.Policy.Resource, c.Direction))
		}
	}

	var lines []string
	for _, c := range slices.DeleteFunc(Set{Clauses: old}.Uncovered(now), isElsewhere) {
		isReplaced := func(p *types.Policy) bool { return p.Resource.ID() == c.Policy.Resource.ID() }
		switch {
		case c.Rule == nil && slices.ContainsFunc(change.Before, isReplaced):
			lines = append(lines, fmt.Sprintf("any other %s of %s, which %s would isolate", c.Direction, Describe(c.Policy.Subject), c.Policy.Resource))
		case c.Rule != nil && c.Rule.Verdict == types.Deny:
			add(c, fmt.Sprintf("which %s would deny at %s", c.Policy.Resource, c.Direction))
		}
	}

	for line, all := range ports {
		distinct := slices.Compact(slices.Sorted(slices.Values(all)))
		lines = append(lines, fmt.Sprintf("%s on %s, %s", line[0], strings.Join(distinct, ", "), line[1]))
	}
	slices.Sort(lines)
	return lines
}

// deniesByDefault reports whether the clause may deny what no ordinary rule allows.
func (c Clause) deniesByDefault() bool {
	return c.Rule == nil || (c.Rule.Tier == types.TierBaseline && c.Rule.Verdict == types.Deny)
}

// mayBeIsolated reports whether a clause may isolate the pods of a lost rule. If none does, they are open anyway.
func mayBeIsolated(lost Clause, isolating []Clause) bool {
	return slices.ContainsFunc(isolating, func(c Clause) bool {
		return c.Direction == lost.Direction && c.Policy.Nodes == lost.Policy.Nodes && MayOverlap(c.Policy.Subject, lost.Policy.Subject)
	})
}
