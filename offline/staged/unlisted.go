package staged

import (
	"cmp"
	"slices"

	"github.com/weirnet/weir/pkg/policy/clauses"
)

// someUnlistedClients counts as a cut, because otherwise the departure of a node would let a failing check pass.
const someUnlistedClients = "ingress: only some outside clients are allowed, and the copy of a departed node does not say which ones called; " +
	"check the addresses yourself, and then give a later --since"

// mayNarrow is false if a namespace is enforced already, and the staged policies take nothing from it.
func (q Check) mayNarrow(namespace string) bool {
	change := clauses.Change{Before: q.InForce.Policies, After: q.Staged.Policies, Mode: q.Staged.Mode}
	return q.mayIsolateMore(namespace) || len(change.Withdrawn(namespace)) > 0
}

// mayIsolateMore is false if a namespace is enforced already, and the staged policies isolate no further pods. An empty one stands for all.
func (q Check) mayIsolateMore(namespace string) bool {
	var modes []string
	for _, n := range q.Record.Nodes {
		for own, mode := range n.Modes {
			if namespace == "" || own == namespace {
				modes = append(modes, mode)
			}
		}
	}
	isEnforced := slices.Equal(slices.Compact(modes), []string{"enforce"})

	added := clauses.Without(clauses.Of(q.Staged.Policies...), clauses.Of(q.InForce.Policies...))
	isolatesMore := slices.ContainsFunc(added, func(c clauses.Clause) bool {
		return c.Rule == nil && (namespace == "" || cmp.Or(clauses.Namespace(c.Policy.Subject), namespace) == namespace)
	})
	return !isEnforced || isolatesMore
}
