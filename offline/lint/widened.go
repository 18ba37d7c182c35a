package lint

import (
	"github.com/weirnet/weir/offline/warnings"
	"github.com/weirnet/weir/pkg/policy/pernamespace"
	"github.com/weirnet/weir/pkg/policy/types"
)

// widenedPolicies reports the suggested policies of namespaces that were written before a policy of the user.
func (l *linter) widenedPolicies() {
	namespaces := pernamespace.Namespaces{}
	for _, n := range l.world.Namespaces {
		namespaces[n.Name] = n.Labels
	}

	policies := l.policies()
	for _, p := range l.parts {
		for _, own := range namespaces.WidenedBy(p.policy, policies) {
			l.report(p, widensIsolated, p.subjectPath(), warnings.WideningAdvice, "this policy also opens the pods that %s isolates", own.Resource)
		}
	}
}

// undoneTightenings reports the user's rules that open tightened pods. They take the blame for the rules that they shadow.
func (l *linter) undoneTightenings() {
	policies := l.policies()
	levels := pernamespace.LevelsOf(policies)
	index := types.NewSubjectIndex(policies)
	allows := l.allowsByName()

	for _, pod := range l.world.Pods {
		for _, o := range levels.Openings(pod.Labels, index.Candidates(pod.Labels)) {
			if name := o.Rule.Ref.String(); !l.broad[name] {
				l.broad[name] = true
				r := allows[name]
				l.report(r.part, broadRule, r.rulePath(r.rule)+r.rule.Ref.PartPath(), "narrow this rule, or turn the policy off in the values of its chart",
					"this rule %s, which undoes the suggested policies of its pods", o.Text)
			}
		}
	}
}

func (l *linter) policies() (all []*types.Policy) {
	for _, p := range l.parts {
		all = append(all, p.policy)
	}
	return all
}
