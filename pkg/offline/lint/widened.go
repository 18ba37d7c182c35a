package lint

import (
	"github.com/weirnet/weir/internal/offline/warnings"
	"github.com/weirnet/weir/internal/pernamespace"
	"github.com/weirnet/weir/pkg/policy/types"
)

// widenedPolicies reports the suggested policies of namespaces that were written before a policy of the user.
func (l *linter) widenedPolicies() {
	namespaces := pernamespace.Namespaces{}
	for _, n := range l.world.Namespaces {
		namespaces[n.Name] = n.Labels
	}

	var policies []*types.Policy
	for _, p := range l.parts {
		policies = append(policies, p.policy)
	}

	for _, p := range l.parts {
		for _, own := range namespaces.WidenedBy(p.policy, policies) {
			l.report(p, widensIsolated, p.subjectPath(), warnings.WideningAdvice, "this policy also opens the pods that %s isolates", own.Resource)
		}
	}
}
