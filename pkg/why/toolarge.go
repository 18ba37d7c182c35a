package why

import (
	"slices"

	"github.com/weirnet/weir/pkg/policy/budget"
	"github.com/weirnet/weir/pkg/policy/explain"
	"github.com/weirnet/weir/pkg/policy/target"
	"github.com/weirnet/weir/pkg/policy/types"
)

// budgetedSources are Sources that close the policies which do not fit; see budget.Report.
type budgetedSources interface{ ClosedPolicies() map[string]string }

// noteClosedPolicies marks the denials by a policy that is in force in its closed form, because its file says otherwise.
func (x Explainer) noteClosedPolicies(r target.Result) {
	sources, ok := x.Sources.(budgetedSources)
	if !ok {
		return
	}

	closed := sources.ClosedPolicies()
	for i, a := range r.Answers {
		for _, policy := range slices.Concat(denyingPolicies(a.Explanation.Egress), denyingPolicies(a.Explanation.Ingress)) {
			if budget.Names(closed, policy.Kind, policy.Namespace, policy.Name) {
				r.Answers[i].TooLarge = policy.String()
			}
		}
	}
}

// denyingPolicies returns the policy of the rule that denies, or else those that lack a rule.
func denyingPolicies(j *explain.Judgement) []types.Resource {
	switch {
	case j == nil || j.Verdict == types.Allow:
		return nil
	case j.Rule.Ref.Kind == types.KindPolicy:
		return []types.Resource{j.Rule.Ref.Resource}
	}
	return j.Isolating
}
