package wire

import (
	"slices"

	flowv1 "github.com/weirnet/weir/api/flow/v1"
	v1 "github.com/weirnet/weir/api/v1"
	"github.com/weirnet/weir/internal/otherengine"
	"github.com/weirnet/weir/pkg/policy/explain"
	policytypes "github.com/weirnet/weir/pkg/policy/types"
)

// Rule converts a rule, without its policies.
func Rule(ref policytypes.RuleRef) *flowv1.Rule {
	return &flowv1.Rule{
		Kind:    string(v1.RuleModel(0, ref).Kind),
		Text:    Printable(ref.String()),
		Section: ref.Section,
		Index:   uint32(ref.Index),
		Line:    uint32(ref.Line),
	}
}

// Judgements converts the verdicts of the ends that an explanation has judged.
func Judgements(e explain.Explanation) (out []*flowv1.Judgement) {
	for _, j := range []*explain.Judgement{e.Egress, e.Ingress} {
		if j != nil {
			out = append(out, &flowv1.Judgement{
				Direction: j.Direction.String(),
				Denied:    j.Verdict == policytypes.Deny,
				Rule:      Rule(j.Rule.Ref),
				Baseline:  j.Rule.Ref.Kind == policytypes.KindPolicy && j.Rule.Tier == policytypes.TierBaseline,

				Isolations: isolations(j, e.Policies),
			})
		}
	}
	return out
}

// isolations returns the NetworkPolicies that isolate the pod of a verdict.
func isolations(j *explain.Judgement, policies []*policytypes.Policy) (out []*flowv1.Isolation) {
	for _, p := range policies {
		if !otherengine.IsNetworkPolicy(p.Resource) || !slices.Contains(j.Isolating, p.Resource) {
			continue
		}

		isolation := &flowv1.Isolation{Namespace: p.Resource.Namespace, Name: p.Resource.Name}
		for r := range p.Subject.All() {
			isolation.Subject = append(isolation.Subject, &flowv1.Requirement{Key: r.Key, Operator: r.Operator.String(), Values: r.Values})
		}
		out = append(out, isolation)
	}
	return out
}
