package suggest

import (
	"slices"

	"github.com/weirnet/weir/pkg/policy/pernamespace"
	"github.com/weirnet/weir/pkg/policy/types"
)

const groupingNote = "only calls from and to the grouped namespaces get new rules; for the others, suggest again without --group-namespaces"

// isGivenGroup is false for a group that only earlier suggestions name.
func (m *maker) isGivenGroup(namespace string) bool {
	return slices.ContainsFunc(m.opts.Layout.Groups, func(g pernamespace.Group) bool { return g.Name() == namespace })
}

// isBesideGrouping reports whether this run groups the earlier suggestions of other namespaces.
// The record may have calls that the user has left out on purpose, so this one gets only the rules that the groups need.
func (m *maker) isBesideGrouping(namespace string) bool {
	return m.result.Proposal.HasGrown && len(m.opts.Layout.Groups) > 0 && !m.isGivenGroup(namespace)
}

// allowCallsOfGroups adds the rules for the calls between a namespace and the given groups, and for those of
// workloads whose label it is asked to ignore. Only the wider selectors of these isolate further pods.
func (m *maker) allowCallsOfGroups(namespace string) error {
	m.note(groupingNote)

	var subjects []*subject
	for _, w := range m.byNamespace[namespace] {
		m.judged[w.id] = m.isolatedDirections(w)
		s := &subject{
			group:    w.group,
			workload: w,
			judged:   m.judged[w.id],
			ingress:  m.callsOfGroups(w, types.Ingress),
			egress:   m.callsOfGroups(w, types.Egress),
		}
		if !s.isEmpty() || m.needsWiderPolicy(w) {
			subjects = append(subjects, s)
		}
	}

	m.nameSubjects(namespace, subjects)
	for _, s := range subjects {
		write := m.growWorkload
		if m.needsWiderPolicy(s.workload) {
			write = m.policy
		}
		if err := write(*s); err != nil {
			return err
		}
	}
	return nil
}

// needsWiderPolicy reports whether only policies with a label that is ignored from now on isolate a workload.
func (m *maker) needsWiderPolicy(w *workload) bool {
	return m.isWidenedNow(w) && !m.growth.hasOwnPolicy(w) && m.growth.narrowPolicies(w) != nil
}

// isolatedDirections counts the earlier suggestions and the user's own policies.
func (m *maker) isolatedDirections(w *workload) map[types.Direction]bool {
	isolated := map[types.Direction]bool{}
	suggested := slices.Concat(m.growth.selecting[w], m.growth.narrowPolicies(w))
	for _, dir := range directions {
		bySuggestion := slices.ContainsFunc(suggested, func(k *keptPolicy) bool { return k.before.Isolates(dir) })
		isolated[dir] = bySuggestion || m.isolatedBy(w, dir) != nil
	}
	return isolated
}

// callsOfGroups returns none for a direction that is open.
func (m *maker) callsOfGroups(w *workload, dir types.Direction) []flow {
	if !m.judged[w.id][dir] {
		return nil
	}

	isConcerned := func(e *end) bool { return m.isGivenGroup(e.namespace) || m.isWidenedNow(e.workload()) }
	return slices.DeleteFunc(m.proxied(m.flows[side{w.id, dir}], dir), func(f flow) bool {
		return !isConcerned(f.from) && !isConcerned(f.to)
	})
}
