package pernamespace

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/weirnet/weir/pkg/history"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/policy/clauses"
	"github.com/weirnet/weir/pkg/policy/types"
)

// Namespaces has the labels of some namespaces, by name.
type Namespaces map[string]map[string]string

// Closing returns the user's policies to which an allow rule for some pods of these namespaces would add.
// It goes by the selectors, so it also finds those whose pods do not run now.
func (n Namespaces) Closing(pods labels.Selector, policies []*types.Policy) (closing []*types.Policy) {
	for _, p := range policies {
		if _, isHere := n[p.Resource.Namespace]; !isHere && p.Resource.Namespace != "" {
			continue
		}
		if closesIngress(p) && clauses.MayOverlap(pods, p.Subject) && n.hasSubjectOf(p) {
			closing = append(closing, p)
		}
	}
	slices.SortStableFunc(closing, func(a, b *types.Policy) int { return cmp.Compare(a.Resource.ID(), b.Resource.ID()) })
	return closing
}

// WidenedBy returns the user's policies whose pods a policy of Weir's for a namespace opens. n has all known namespaces.
func (n Namespaces) WidenedBy(p *types.Policy, policies []*types.Policy) []*types.Policy {
	if !IsPolicy(p) {
		return nil
	}

	// A tightened policy admits only nodes. One that admits anybody is not meant to keep those out.
	if !slices.ContainsFunc(p.Rules, func(r types.Rule) bool { return !admitsNodes(r) }) {
		policies = slices.DeleteFunc(slices.Clone(policies), admitsAnybody)
	}

	group, isGroup := GroupOf(p)
	if !isGroup {
		return Namespaces{p.Resource.Namespace: n[p.Resource.Namespace]}.Closing(p.Subject, policies)
	}

	members := Namespaces{group.Name(): {group.Key: group.Value}} // stands for those that come later
	for name, own := range n {
		if group.Has(own) {
			members[name] = own
		}
	}
	return members.Closing(p.Subject, policies)
}

// Holder returns the policy of a coarse namespace that should get the rules for the calls to a pod, or nil.
// One that widens a policy of the user gets none, because each further rule would widen it more.
func Holder(server labels.LabelArray, policies []*types.Policy, known Namespaces) *types.Policy {
	namespace, _ := server.Get(labels.SourceK8s, labels.KeyPodNamespace)
	namespaces := Namespaces{namespace: NamespaceLabelsOf(server)}
	maps.Copy(namespaces, known)

	var holder *types.Policy
	for _, p := range policies {
		// A member of a group may still have its former policy, but the next member needs the rule too.
		isBetter := holder == nil || p.Resource.Namespace == ""
		if isBetter && p.Selects(server) && IsCoarse(p) && namespaces.WidenedBy(p, policies) == nil {
			holder = p
		}
	}
	return holder
}

// closesIngress reports whether a policy of the user denies calls that an ordinary allow rule would let pass.
// Deny rules outside the tier Baseline win anyway.
func closesIngress(p *types.Policy) bool {
	if !isOfUser(p) {
		return false
	}

	closes := p.IsolatesIngress
	for _, r := range p.Rules {
		switch {
		case r.Direction != types.Ingress:
		case r.Tier == types.TierBaseline && r.Verdict == types.Deny:
			closes = true
		case r.Tier == types.TierNormal && r.Verdict == types.Allow && r.Ports == nil && isForAnybody(r):
			return false
		}
	}
	return closes
}

// isOfUser reports whether a policy is a lasting one for pods that Weir enforces, but has not written.
func isOfUser(p *types.Policy) bool {
	return !isSuggested(p) && !IsPolicy(p) && !p.Nodes && p.Order == nil && p.Expires.IsZero()
}

// admitsAnybody reports whether a policy has an ingress rule for anybody, on whichever ports.
func admitsAnybody(p *types.Policy) bool {
	return slices.ContainsFunc(p.Rules, func(r types.Rule) bool {
		return r.Direction == types.Ingress && r.Verdict == types.Allow && isForAnybody(r)
	})
}

func isForAnybody(r types.Rule) bool {
	return r.Peers == nil || slices.ContainsFunc(r.Peers, func(p types.Peer) bool { return p.Entity != "" })
}

// hasSubjectOf reports whether a policy may select pods in one of the namespaces.
func (n Namespaces) hasSubjectOf(p *types.Policy) bool {
	ofNamespace := labels.NewSelector(slices.DeleteFunc(p.Subject.Requirements(), func(r labels.Requirement) bool {
		return isOfPod(r) || r.Key == labels.KeyCluster
	})...)

	for name, own := range n {
		if ofNamespace.Matches(labels.PodLabels(labels.Pod{Namespace: name, NamespaceLabels: own})) {
			return true
		}
	}
	return false
}

// isOfPod reports whether a requirement can tell the pods of one namespace apart.
func isOfPod(r labels.Requirement) bool {
	isOfNamespace := r.Key == labels.KeyPodNamespace || strings.HasPrefix(r.Key, labels.KeyNamespaceLabels+".")
	return !isOfNamespace && r.Key != labels.KeyCluster && r.Source != labels.SourceReserved
}

func podRequirements(s labels.Selector) []labels.Requirement {
	return slices.DeleteFunc(s.Requirements(), func(r labels.Requirement) bool { return !isOfPod(r) })
}

// OfPods returns what a selector asks of the pods in its namespace or group, including the members that it leaves out.
func OfPods(s labels.Selector) labels.Selector {
	return labels.NewSelector(slices.DeleteFunc(s.Requirements(), func(r labels.Requirement) bool {
		return !isOfPod(r) && (r.Key != labels.KeyPodNamespace || r.Operator != labels.NotIn)
	})...)
}

// Remainder returns a selector for a pod that s leaves out. It has no pod of s, and none of the closing policies.
// It fails if one of those selects the pod, or if s leaves out the pod's namespace.
func Remainder(s labels.Selector, pod labels.LabelArray, closing []*types.Policy) (rest labels.Selector, ok bool) {
	ofNamespace := slices.DeleteFunc(s.Requirements(), isOfPod)
	rest = labels.NewSelector(ofNamespace...)
	if !rest.Matches(pod) {
		return rest, false
	}

	avoided := []labels.Selector{s}
	for _, p := range closing {
		avoided = append(avoided, p.Subject)
	}

	for _, other := range avoided {
		if !clauses.MayOverlap(rest, other) {
			continue
		}

		// The pods of a group may differ only in their namespace.
		candidates := append(podRequirements(other), slices.DeleteFunc(other.Requirements(), func(r labels.Requirement) bool {
			return r.Key != labels.KeyPodNamespace || r.Operator != labels.In
		})...)
		i := slices.IndexFunc(candidates, func(r labels.Requirement) bool { return !labels.NewSelector(r).Matches(pod) })
		if i < 0 {
			return rest, false
		}
		rest = rest.With(negated(candidates[i]))
	}
	return rest, true
}

// LeaveOut returns the requirements that keep a selector away from all pods of the closing policies. It chooses those
// that lose the fewest of the other known pods. If a policy selects whole namespaces, it returns only that, as the obstacle.
func LeaveOut(s labels.Selector, closing []*types.Policy, known []labels.LabelArray) (added labels.Selector, obstacle *types.Policy) {
	others := slices.DeleteFunc(slices.Clone(known), func(pod labels.LabelArray) bool {
		return slices.ContainsFunc(closing, func(p *types.Policy) bool { return p.Selects(pod) })
	})

	for _, p := range closing {
		if !clauses.MayOverlap(s, p.Subject) {
			continue
		}
		candidates := podRequirements(p.Subject)
		if len(candidates) == 0 {
			return labels.Selector{}, p
		}

		lost := func(r labels.Requirement) (count int) {
			for _, pod := range others {
				if s.With(r).Matches(pod) {
					count++
				}
			}
			return count
		}
		best := negated(slices.MinFunc(candidates, func(a, b labels.Requirement) int {
			return cmp.Or(cmp.Compare(lost(a), lost(b)), cmp.Compare(breadth(a), breadth(b)))
		}))
		s = s.With(best)
		added = added.With(best)
	}
	return added, nil
}

// breadth ranks a requirement by how many later pods of other workloads may meet it.
func breadth(r labels.Requirement) int {
	switch {
	case r.Operator != labels.In || history.IsReleaseKey(r.Key):
		return 2
	case slices.Contains([]string{"app.kubernetes.io/name", "app", "k8s-app", "name"}, r.Key):
		return 0
	}
	return 1
}

func negated(r labels.Requirement) labels.Requirement {
	r.Operator = map[labels.Operator]labels.Operator{
		labels.In:           labels.NotIn,
		labels.NotIn:        labels.In,
		labels.Exists:       labels.DoesNotExist,
		labels.DoesNotExist: labels.Exists,
	}[r.Operator]
	return r
}

// Expressions returns OfPods as a policy has it.
func Expressions(s labels.Selector) (written []metav1.LabelSelectorRequirement) {
	for _, r := range OfPods(s).Requirements() {
		written = append(written, clauses.Expression(r))
	}
	return written
}
