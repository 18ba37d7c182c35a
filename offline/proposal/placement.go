package proposal

import (
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/policy/clauses"
	"github.com/weirnet/weir/pkg/policy/otherengine"
	"github.com/weirnet/weir/pkg/policy/types"
)

// RuleToPlace is a new rule, as far as its place depends on it.
type RuleToPlace struct {
	Direction types.Direction
	Subject   labels.Selector
	Pods      []labels.LabelArray // the known ones that Subject selects

	IsPlain    bool // a NetworkPolicy can express it
	IsAdmitted bool // the NetworkPolicies alone allow its calls already
}

// Target is a kind of policy that must get a rule, for some of its pods.
type Target struct {
	IsNetworkPolicy bool
	// Narrowing is what a new NetworkPolicy must require besides the rule's subject, to select only isolated pods.
	Narrowing labels.Selector
	// Supplements is the name of the NetworkPolicy that isolates those pods.
	Supplements string

	rule RuleToPlace // with the pods of this target
}

// Targets returns at least one. There are several if the rule's pods are isolated in different ways.
func (r RuleToPlace) Targets(policies []*types.Policy) (targets []Target) {
	for {
		isolating := r.Isolating(policies)
		target := r.TargetUnder(isolating)
		if target.Narrowing.IsEmpty() {
			return append(targets, target)
		}

		// The pods that this NetworkPolicy does not isolate need a target of their own.
		isOthers := func(pod labels.LabelArray) bool { return !target.Narrowing.Matches(pod) }
		target.rule.Pods = slices.DeleteFunc(slices.Clone(r.Pods), isOthers)
		targets = append(targets, target)

		r.Pods = slices.DeleteFunc(slices.Clone(r.Pods), target.Narrowing.Matches)
		if len(r.Pods) == 0 {
			return targets
		}
	}
}

// TargetUnder returns the target for a pod, given the NetworkPolicies that isolate it in the rule's direction.
func (r RuleToPlace) TargetUnder(isolating []*types.Policy) Target {
	if !r.IsPlain || r.IsAdmitted || len(isolating) == 0 {
		return Target{rule: r}
	}

	if onPurpose := slices.DeleteFunc(slices.Clone(isolating), (*types.Policy).IsSupplement); len(onPurpose) > 0 {
		isolating = onPurpose
	}
	widest := slices.MinFunc(isolating, func(a, b *types.Policy) int {
		return len(r.lacking(a.Subject).Requirements()) - len(r.lacking(b.Subject).Requirements())
	})
	return Target{IsNetworkPolicy: true, Narrowing: r.lacking(widest.Subject), Supplements: widest.Resource.Name, rule: r}
}

// Isolating returns the NetworkPolicies that isolate a pod of the rule in its direction.
func (r RuleToPlace) Isolating(policies []*types.Policy) (found []*types.Policy) {
	for _, p := range policies {
		if otherengine.IsNetworkPolicy(p.Resource) && p.Isolates(r.Direction) && slices.ContainsFunc(r.Pods, p.Selects) {
			found = append(found, p)
		}
	}
	return found
}

// PolicyNames returns the names of some policies.
func PolicyNames(policies []*types.Policy) (names []types.Resource) {
	for _, p := range policies {
		names = append(names, p.Resource)
	}
	return names
}

// lacking returns the requirements of a NetworkPolicy's own selector that the rule's subject does not imply.
func (r RuleToPlace) lacking(wanted labels.Selector) labels.Selector {
	return labels.NewSelector(slices.DeleteFunc(wanted.Requirements(), func(one labels.Requirement) bool {
		isImplicit := one.Key == labels.KeyPodNamespace || one.Key == labels.KeyCluster
		return isImplicit || clauses.Implies(r.Subject, labels.NewSelector(one))
	})...)
}

// Key is equal for the targets of one subject that can share a new policy.
// A supplement has one direction, so that it can be deleted as a whole when that is no longer isolated.
func (t Target) Key() string {
	if !t.IsNetworkPolicy {
		return ""
	}
	return t.rule.Direction.String() + " " + t.Narrowing.Key()
}

// Selector returns that of a new policy, given that of the rule's pods.
func (t Target) Selector(pods metav1.LabelSelector) metav1.LabelSelector {
	narrowed := pods.DeepCopy()
	for r := range t.Narrowing.All() {
		if r.Operator == labels.In && len(r.Values) == 1 {
			metav1.AddLabelToSelector(narrowed, r.Key, r.Values[0])
			continue
		}
		narrowed.MatchExpressions = append(narrowed.MatchExpressions, clauses.Expression(r))
	}
	return *narrowed
}

// Candidate is a policy of the workload alone, which the caller can edit.
type Candidate struct {
	*types.Policy
	// KeepsIsolation says that a first rule in the direction would isolate no further pod.
	KeepsIsolation bool
}

// Holder returns the position of the policy that gets the rule, or -1 if it needs a new one.
// It prefers a policy that isolates the direction, because that is where a reader looks for the rules.
func (t Target) Holder(own []Candidate) int {
	isolating := slices.IndexFunc(own, func(c Candidate) bool { return t.fits(c) && c.Isolates(t.rule.Direction) })
	if isolating >= 0 {
		return isolating
	}
	return slices.IndexFunc(own, func(c Candidate) bool {
		return t.fits(c) && c.KeepsIsolation && !otherengine.IsNetworkPolicy(c.Resource)
	})
}

// fits reports whether a policy is of a kind that can hold the rule for all pods of the target.
func (t Target) fits(c Candidate) bool {
	if !otherengine.IsNetworkPolicy(c.Resource) {
		return !t.IsNetworkPolicy
	}
	return t.rule.IsPlain && !slices.ContainsFunc(t.rule.Pods, func(pod labels.LabelArray) bool { return !c.Selects(pod) })
}
