package wire

import (
	"slices"

	"github.com/weirnet/weir/api/flow/v1"
	"github.com/weirnet/weir/api/v1"
	"github.com/weirnet/weir/pkg/policy/explain"
	"github.com/weirnet/weir/pkg/policy/otherengine"
	"github.com/weirnet/weir/pkg/policy/pernamespace"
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

				Isolations:      isolations(j, e.Policies),
				NamespacePolicy: namespacePolicy(j, e),
			})
		}
	}
	return out
}

// isolations returns the NetworkPolicies by which a plugin that reads no other kind would deny a connection.
func isolations(j *explain.Judgement, policies []*policytypes.Policy) (out []*flowv1.Isolation) {
	if isAdmitted(j) {
		return nil
	}

	for _, p := range policies {
		if otherengine.IsNetworkPolicy(p.Resource) && slices.Contains(j.Isolating, p.Resource) {
			out = append(out, isolationBy(p))
		}
	}
	return out
}

// namespacePolicy returns that of a coarse namespace, if it lacks the rule for a connection.
func namespacePolicy(j *explain.Judgement, e explain.Explanation) *flowv1.Isolation {
	if j.Direction != policytypes.Ingress || j.Rule.Ref.Kind != policytypes.KindDefaultDeny {
		return nil
	}
	if holder := pernamespace.Holder(e.To.Policy.Subject.Labels, e.Policies, nil); holder != nil {
		return isolationBy(holder)
	}
	return nil
}

func isolationBy(p *policytypes.Policy) *flowv1.Isolation {
	isolation := &flowv1.Isolation{Namespace: p.Resource.Namespace, Name: p.Resource.Name}
	for r := range p.Subject.All() {
		isolation.Subject = append(isolation.Subject, &flowv1.Requirement{Key: r.Key, Operator: r.Operator.String(), Values: r.Values})
	}
	return isolation
}

// isAdmitted reports whether the NetworkPolicies of a pod have a rule for a connection, or need none.
func isAdmitted(j *explain.Judgement) bool {
	matching := []policytypes.RuleRef{j.Rule.Ref}
	for _, l := range j.Losers {
		matching = append(matching, l.Ref)
	}
	if j.Proxy != nil {
		for _, r := range j.Proxy.Rules {
			matching = append(matching, r.Ref)
		}
	}

	return slices.ContainsFunc(matching, func(r policytypes.RuleRef) bool {
		return r.Kind == policytypes.KindLocalNode || otherengine.IsNetworkPolicy(r.Resource)
	})
}
