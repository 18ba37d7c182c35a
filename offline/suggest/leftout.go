package suggest

import (
	"slices"

	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/policy/pernamespace"
)

// coverLeftOut gives a further policy to the known pods that the selector of their namespace leaves out, although
// no policy of the user isolates them. before is that selector at the start of the run.
func (m *maker) coverLeftOut(policy *namespacePolicy, before labels.Selector) {
	if policy.obstacle != nil || m.isBesideGrouping(policy.namespace) {
		return
	}

	// Otherwise an earlier run may have left a pod to a policy that this one cannot see.
	knowsAllPolicies := m.opts.Layout.KnowsCluster && !m.hasUnreadPolicy(policy.namespace)

	closing := m.newNamespacePolicy(policy.namespace, labels.Selector{}).closing
	for _, pod := range m.podsIn(policy.namespace) {
		hasPod := func(p *namespacePolicy) bool { return p.pods.Matches(pod) }
		mayBeClosed := !knowsAllPolicies && !before.Matches(pod)
		if mayBeClosed || slices.ContainsFunc(policy.withFurther(), hasPod) {
			continue
		}

		if pods, isOpen := pernamespace.Remainder(policy.pods, pod, closing); isOpen {
			policy.further = append(policy.further, &namespacePolicy{namespace: policy.namespace, pods: pods})
		}
	}
}

// withFurther returns the policy and its further ones. It takes a nil receiver.
func (p *namespacePolicy) withFurther() []*namespacePolicy {
	if p == nil {
		return nil
	}
	return append([]*namespacePolicy{p}, p.further...)
}

// isClosedByNamespace reports whether a policy for its namespace applies to some pod of a workload.
func (m *maker) isClosedByNamespace(w *workload) bool {
	return slices.ContainsFunc(m.coarse.policies[w.namespace].withFurther(), func(p *namespacePolicy) bool { return m.selects(p, w) })
}

// selects reports whether a policy applies to some pod of a workload. In a group, its selector may name a label
// that only the pods of one member have.
func (m *maker) selects(p *namespacePolicy, w *workload) bool {
	return w.hasPodIn(p.pods) || slices.ContainsFunc(m.nsGroups.membersOf(w.namespace), func(member string) bool {
		return m.hasPodOfMemberIn(w, member, p.pods)
	})
}
