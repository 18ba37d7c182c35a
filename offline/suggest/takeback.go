package suggest

import (
	"slices"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/policy/api"
	"github.com/weirnet/weir/pkg/policy/pernamespace"
)

// takeBack removes the expressions from the selector of a kept policy that keep it away from no policy of the user any more.
// mayGo limits them. It does nothing unless the cluster's policies are known, because it would otherwise open the pods of one of those.
func (m *maker) takeBack(k *keptPolicy, mayGo func(metav1.LabelSelectorRequirement) bool) (removed []metav1.LabelSelectorRequirement) {
	if !m.opts.Layout.KnowsCluster || m.hasUnreadPolicy(k.Namespace) {
		return nil
	}

	policy := k.Value.(*api.CiliumNetworkPolicy)
	current := m.newNamespacePolicy(k.Namespace, pernamespace.OfPods(k.before.Subject))
	if current.obstacle != nil {
		return nil
	}

	for i, expression := range slices.Backward(policy.Spec.EndpointSelector.MatchExpressions) {
		wider := *policy
		wider.Spec = policy.Spec.DeepCopy()
		wider.Spec.EndpointSelector.MatchExpressions = slices.Delete(wider.Spec.EndpointSelector.MatchExpressions, i, i+1)
		translated, err := m.translate(&wider)
		if err != nil || !mayGo(expression) {
			continue
		}

		// An expression about namespaces is the user's own.
		pods := pernamespace.OfPods(translated.Subject)
		isAboutPods := pods.Key() != pernamespace.OfPods(k.before.Subject).Key() && !strings.HasSuffix(expression.Key, labels.KeyPodNamespace)
		if isAboutPods && len(m.newNamespacePolicy(k.Namespace, pods).closing) == len(current.closing) {
			policy.Spec.EndpointSelector = wider.Spec.EndpointSelector
			k.before.Subject = translated.Subject
			k.TakesBack = true
			removed = append(removed, expression)
		}
	}
	return removed
}

// hasUnreadPolicy reports whether an invalid policy of the user may isolate pods of a namespace.
func (m *maker) hasUnreadPolicy(namespace string) bool {
	return m.invalidIn[""] || slices.ContainsFunc(m.nsGroups.membersOf(namespace), func(member string) bool { return m.invalidIn[member] })
}

// noteTakenBack names the workloads that the policy of a namespace selects again.
func (m *maker) noteTakenBack(policy *namespacePolicy, earlier *keptPolicy, before labels.Selector) {
	var names []string
	for _, w := range m.byNamespace[policy.namespace] {
		isTakenBack := func(p *pod) bool { return policy.pods.Matches(p.identity) && !before.Matches(p.identity) }
		if slices.ContainsFunc(w.pods, isTakenBack) {
			names = append(names, w.String())
		}
	}
	if names != nil {
		m.note("%s now isolates %s, which no policy of yours does any more", m.asWritten(earlier.Object).Resource, fewOf(names))
	}
}
