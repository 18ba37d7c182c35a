package suggest

import (
	"fmt"
	"maps"
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/weirnet/weir/pkg/policy/pernamespace"
	"github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/util/spell"
)

// namesPerLine keeps the summary of a large cluster on one screen.
const namesPerLine = 12

func fewOf(names []string) string {
	return some(slices.Compact(slices.Sorted(slices.Values(names))), namesPerLine)
}

// namespacesWithPolicy returns those that are coarse, or else those that are tightened. A group gives its members.
func (m *maker) namespacesWithPolicy(areCoarse bool) (names []string) {
	for namespace := range m.coarse.policies {
		if m.isCoarse(namespace) == areCoarse {
			names = append(names, m.nsGroups.membersOf(namespace)...)
		}
	}
	return slices.DeleteFunc(names, m.isDeleted)
}

// listClosed says what the policies for whole namespaces close.
func (m *maker) listClosed() (lines []string) {
	if coarse := m.namespacesWithPolicy(true); len(coarse) > 0 {
		lines = append(lines, m.standing(fmt.Sprintf("calls into %s, except from the recorded namespaces on the recorded ports: %s",
			spell.Count(len(coarse), "namespace"), fewOf(coarse))))
	}

	// The first policy of a group changes nothing for a member that had its own.
	isNoNews := func(member string) bool { return m.isDeleted(member) || m.coarse.levels[member] != pernamespace.Open }
	for namespace, policy := range m.coarse.policies {
		if m.isCoarse(namespace) && policy.kept == nil {
			m.result.Proposal.NewlyClosed = append(m.result.Proposal.NewlyClosed, slices.DeleteFunc(m.nsGroups.membersOf(namespace), isNoNews)...)
		}
	}
	slices.Sort(m.result.Proposal.NewlyClosed)

	if tightened := m.namespacesWithPolicy(false); len(tightened) > 0 {
		lines = append(lines, fmt.Sprintf("all calls to the pods of %s, and the egress of their workloads, except for the recorded workloads and ports", fewOf(tightened)))
	}
	return lines
}

// standing marks a line that a later run need not repeat.
func (m *maker) standing(line string) string {
	m.result.Proposal.Standing = append(m.result.Proposal.Standing, line)
	return line
}

// listOpenInCoarse is listOpen for the coarse namespaces.
func (m *maker) listOpenInCoarse() (lines []string) {
	if len(m.namespacesWithPolicy(true)) > 0 {
		lines = append(lines, m.standing("calls within a namespace, calls from nodes, and all egress; to tighten one namespace, suggest with -n NAMESPACE --replace"))
	}
	lines = slices.Concat(lines, m.listTrusted(), m.listOpenings())
	if m.coarse.public != nil {
		lines = append(lines, "to outside clients: "+fewOf(m.coarse.public))
	}

	var unselected []string
	var generous []*types.Policy
	for _, namespace := range slices.Sorted(maps.Keys(m.byNamespace)) {
		if !m.isCoarse(namespace) || m.isDeleted(namespace) || namespace == metav1.NamespaceSystem {
			continue
		}

		for _, w := range m.byNamespace[namespace] {
			if !m.isClosedByNamespace(w) && m.isolatedBy(w, types.Ingress) == nil && !m.isGone(w.pods...) {
				unselected = append(unselected, w.String())
			}
			for _, p := range m.policiesOf(w) {
				admitsStrangers := func(r types.Rule) bool {
					peers := pernamespace.Strangers(r, namespace, m.cluster)
					return r.Direction == types.Ingress && peers != "" && peers != pernamespace.OwnPods
				}
				if slices.ContainsFunc(p.Rules, admitsStrangers) {
					generous = append(generous, p)
				}
			}
		}
	}

	if unselected != nil {
		lines = append(lines, "the ingress of "+fewOf(unselected)+", which no policy selects")
	}
	if generous != nil {
		lines = append(lines, "the ports that your own policies open to all namespaces or to the world: "+namesOf(generous))
	}
	return lines
}

// openBesideNamespacePolicies is openForNewPods for a run with policies for whole namespaces. It takes the namespaces
// without a default deny.
func (m *maker) openBesideNamespacePolicies(namespaces []string) (lines []string) {
	if tightened := m.namespacesWithPolicy(false); len(tightened) > 0 {
		lines = append(lines, fmt.Sprintf("in %s, calls from nodes, and the egress of new pods", fewOf(tightened)))
	}

	hasOnlyWorkloadPolicies := func(namespace string) bool { return !m.isCoarse(namespace) && m.coarse.policies[namespace] == nil }
	if others := slices.DeleteFunc(namespaces, func(namespace string) bool { return !hasOnlyWorkloadPolicies(namespace) }); len(others) > 0 {
		lines = append(lines, "new pods in the namespaces that keep their policies for workloads: "+fewOf(others))
	}

	switch {
	case m.opts.Namespace != "":
	case m.isCoarse(metav1.NamespaceSystem):
		lines = append(lines, m.standing("kube-system, and each new namespace until you suggest again"))
	default:
		lines = append(lines, m.standing("each new namespace, until you suggest again"))
	}
	return lines
}
