package suggest

import (
	"maps"
	"reflect"
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/weirnet/weir/offline/warnings"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/policy/api"
	"github.com/weirnet/weir/pkg/policy/k8s"
	"github.com/weirnet/weir/pkg/policy/pernamespace"
	"github.com/weirnet/weir/pkg/policy/types"
)

// namespacePolicy is the policy for the ingress of a namespace, coarse or tightened, as far as its pods go.
type namespacePolicy struct {
	namespace string
	name      string // empty until a further policy is first written
	pods      labels.Selector
	closing   []*types.Policy // of the user; this run has left their pods out
	obstacle  *types.Policy   // of the user; no selector can leave its pods out
	kept      *keptPolicy     // nil: it is written anew

	further []*namespacePolicy // see coverLeftOut
}

// newNamespacePolicy narrows a selector until it has no pod that the user has closed.
func (m *maker) newNamespacePolicy(namespace string, pods labels.Selector) *namespacePolicy {
	members := pernamespace.Namespaces{}
	for _, member := range m.nsGroups.membersOf(namespace) {
		members[member] = m.nsGroups.labels[member]
	}

	p := &namespacePolicy{namespace: namespace, name: pernamespace.Name, closing: members.Closing(pods, m.coarse.existing)}
	added, obstacle := pernamespace.LeaveOut(pods, p.closing, m.podsIn(namespace))
	p.pods, p.obstacle = pods.With(added.Requirements()...), obstacle
	return p
}

// podsIn returns the known pods of a namespace. Those of a group have the labels that they really have.
func (m *maker) podsIn(namespace string) (pods []labels.LabelArray) {
	if m.nsGroups.isGroup(namespace) {
		for _, member := range m.nsGroups.membersOf(namespace) {
			for _, own := range m.nsGroups.pods[member] {
				if own != nil {
					pods = append(pods, m.identityIn(member, own))
				}
			}
		}
		return pods
	}

	for _, w := range m.byNamespace[namespace] {
		for _, p := range w.pods {
			pods = append(pods, p.identity)
		}
	}
	return pods
}

// continuePolicy returns the policy of a namespace that has one already, without the pods that the user has closed since,
// and with those that the user no longer closes. If the former is impossible, it stays as it is: the user's default deny may rely on its rules.
func (m *maker) continuePolicy(namespace string) *namespacePolicy {
	earlier := m.keep(m.suggestedBefore[namespace][m.earlierNamespacePolicy(namespace)])
	before := earlier.before.Subject
	removed := m.takeBack(earlier, func(metav1.LabelSelectorRequirement) bool { return true })
	policy := m.newNamespacePolicy(namespace, pernamespace.OfPods(earlier.before.Subject))
	m.coarse.policies[namespace] = policy
	m.noteTakenBack(policy, earlier, before)

	resource := m.asWritten(earlier.Object).Resource
	if policy.obstacle != nil {
		m.addWarning(warnings.Widening(resource, policy.obstacle.Resource))
	} else if policy.closing != nil {
		m.note("%s now leaves out the pods of %s; weir check enforcement lists the calls that this cuts", resource, namesOf(policy.closing))
	}

	for _, k := range m.growth.find(namespace, func(k *keptPolicy) bool { return pernamespace.IsPolicy(k.before) }) {
		continued := policy
		if k.Name != pernamespace.Name {
			continued = m.continueFurther(policy, k)
		}

		switch {
		case continued == nil:
		case m.opts.Layout.Grow || policy.obstacle != nil:
			continued.kept = k
		default:
			m.growth.kept[namespace] = slices.DeleteFunc(m.growth.kept[namespace], func(other *keptPolicy) bool { return other == k })
			continue
		}

		// In the policies beside the namespace's own, any other expression may be a limit that the user has set.
		m.takeBack(k, func(e metav1.LabelSelectorRequirement) bool {
			return slices.ContainsFunc(removed, func(other metav1.LabelSelectorRequirement) bool { return reflect.DeepEqual(e, other) })
		})
		m.narrow(k)
	}

	if m.isCoarse(namespace) {
		m.coverLeftOut(policy, pernamespace.OfPods(before))
	}
	return policy
}

// continueFurther adds an earlier suggestion to the further policies of a namespace. It returns nil for one that only allows.
func (m *maker) continueFurther(policy *namespacePolicy, k *keptPolicy) *namespacePolicy {
	if !m.isCoarsePolicy(k.Object) {
		return nil
	}

	further := m.newNamespacePolicy(policy.namespace, pernamespace.OfPods(k.before.Subject))
	further.name = k.Name
	policy.further = append(policy.further, further)
	return further
}

// narrow leaves the pods that the user has closed out of a kept policy for a namespace.
func (m *maker) narrow(k *keptPolicy) {
	before := pernamespace.OfPods(k.before.Subject)
	after := m.newNamespacePolicy(k.Namespace, before).pods

	added := addedTo(before, after)
	k.Narrowing = pernamespace.Expressions(labels.NewSelector(added...))

	selector := k.Value.(*api.CiliumNetworkPolicy).Spec.EndpointSelector
	selector.MatchExpressions = append(selector.MatchExpressions, k.Narrowing...)

	// Its rules no longer cover the calls to those pods.
	k.before.Subject = k.before.Subject.With(added...)
	for _, w := range m.byNamespace[k.Namespace] {
		m.growth.selecting[w] = slices.DeleteFunc(m.growth.selecting[w], func(other *keptPolicy) bool { return other == k && !k.selects(w) })
	}
}

// addedTo returns the requirements by which a selector has become narrower.
func addedTo(before, after labels.Selector) []labels.Requirement {
	return slices.DeleteFunc(after.Requirements(), func(r labels.Requirement) bool { return before.With(r).Key() == before.Key() })
}

// addNamespacePolicy takes the trusted clients that are among the rules.
func (m *maker) addNamespacePolicy(policy *namespacePolicy, rules []rule, trusted ...trustedClient) error {
	all := wholeNamespace(policy.namespace, policy.name)
	written := m.policyOfNamespace(all, policy.pods, rules)
	if len(trusted) > 0 {
		annotateTrust(written, trusted)
	}
	return m.add(all, written)
}

// policyOfNamespace is ciliumPolicy for the ingress of those pods of a namespace that a selector matches.
func (m *maker) policyOfNamespace(all subject, pods labels.Selector, rules []rule) *api.CiliumNetworkPolicy {
	written := m.ciliumPolicy(all, rules, nil)
	written.Spec.EndpointSelector.MatchExpressions = pernamespace.Expressions(pods)
	return written
}

// tightenedPolicy returns nil for a namespace that never was coarse.
func (m *maker) tightenedPolicy(namespace string) *namespacePolicy {
	if m.earlierNamespacePolicy(namespace) < 0 {
		return nil
	}
	return m.continuePolicy(namespace)
}

// leaveNodesTo removes the flows that the tightened policy allows. A NetworkPolicy keeps them, because another plugin
// may enforce it.
func (m *maker) leaveNodesTo(tightened *namespacePolicy, s *subject) {
	if tightened == nil || !m.opts.Layout.Files || m.opts.Kind == k8s.KindNetworkPolicy {
		return
	}
	if !slices.ContainsFunc(s.workload.pods, func(p *pod) bool { return !tightened.pods.Matches(p.identity) }) {
		s.ingress = slices.DeleteFunc(s.ingress, isFromNode)
		s.declared = slices.DeleteFunc(s.declared, isFromNode)
	}
}

// addTightened replaces the policy of a namespace by one that admits only the nodes. So new pods stay closed, and
// no object has to be deleted.
func (m *maker) addTightened(policy *namespacePolicy) error {
	if policy == nil || policy.kept != nil {
		return nil
	}

	for _, o := range m.suggestedBefore[policy.namespace] {
		if o.Name != pernamespace.Name {
			m.continueFurther(policy, m.keep(o))
		}
	}

	for _, p := range policy.withFurther() {
		if err := m.addNamespacePolicy(p, []rule{nodesRule}); err != nil {
			return err
		}
		policies := m.result.Proposal.Policies
		policies[len(policies)-1].ComesLast = true
	}
	return nil
}

func namesOf(policies []*types.Policy) string {
	names := map[string]bool{}
	for _, p := range policies {
		names[p.Resource.String()] = true
	}
	return some(slices.Sorted(maps.Keys(names)), 3)
}
