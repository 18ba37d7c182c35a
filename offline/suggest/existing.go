package suggest

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	kubelabels "k8s.io/apimachinery/pkg/labels"

	"github.com/weirnet/weir/offline/inventory"
	"github.com/weirnet/weir/offline/proposal"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/policy/allowall"
	"github.com/weirnet/weir/pkg/policy/k8s"
	"github.com/weirnet/weir/pkg/policy/pernamespace"
	"github.com/weirnet/weir/pkg/policy/types"
)

// readExisting divides the policies of the directory and the cluster into earlier suggestions and the user's own.
func (m *maker) readExisting() {
	for _, o := range m.opts.Layout.Existing {
		m.inDirectory[o.Resource] = true
	}
	for _, o := range m.inventory.Policies() {
		m.inCluster[o.ID()] = o
	}

	seen := map[string]bool{}
	options := k8s.Options{ClusterName: m.cluster, References: m.calicoReferences()}
	for _, o := range slices.Concat(m.opts.Layout.Existing, m.inventory.Policies(), m.calicoPolicies()) {
		if seen[o.ID()] || allowall.Is(o.Resource) {
			continue
		}
		seen[o.ID()] = true

		if m.opts.Layout.Grow {
			m.rememberEphemeral(o)
		}

		translated, err := k8s.Translate(o, options)
		m.coarse.existing = append(m.coarse.existing, translated.Policies...)
		m.coarse.isForNamespace[o.ID()] = slices.ContainsFunc(translated.Policies, pernamespace.IsPolicy)
		m.coarse.isCoarse[o.ID()] = slices.ContainsFunc(translated.Policies, pernamespace.IsCoarse)

		o = m.asSuggestionOfGroup(o)
		m.rememberIgnored(o)
		if _, selector := inventory.Subject(o); selector != nil && strings.HasPrefix(o.Name, proposal.Prefix) {
			m.suggestedBefore[o.Namespace] = append(m.suggestedBefore[o.Namespace], o)
			continue
		}

		if err != nil {
			m.invalidIn[o.Namespace] = true
		}
		if err != nil && (o.Namespace == "" || m.covers(o.Namespace)) {
			m.note("what %s allows and isolates is not known here; %s explains it", o.Resource, lintCommand(o))
		}
		for _, p := range translated.Policies {
			if !p.Nodes && p.Gateway == nil && p.Expires.IsZero() {
				m.usersPolicies[o.Namespace] = append(m.usersPolicies[o.Namespace], p)
			}
		}
	}
}

// policiesOf returns the user's own policies that select a pod of a workload.
func (m *maker) policiesOf(w *workload) []*types.Policy {
	if m.nsGroups.isGroup(w.namespace) {
		return m.policiesInGroup(w)
	}

	index := m.usersIndex[w.namespace]
	if index == nil {
		index = types.NewSubjectIndex(slices.Concat(m.usersPolicies[w.namespace], m.usersPolicies[""]))
		m.usersIndex[w.namespace] = index
	}

	var ofAnyPod labels.LabelArray
	for _, p := range w.pods {
		ofAnyPod = append(ofAnyPod, p.identity...)
	}
	return slices.DeleteFunc(index.Candidates(ofAnyPod), func(policy *types.Policy) bool {
		return !slices.ContainsFunc(w.pods, func(p *pod) bool { return policy.Subject.Matches(p.identity) })
	})
}

// isolatedBy returns a policy of the user that isolates the workload, or nil.
func (m *maker) isolatedBy(w *workload, dir types.Direction) *types.Policy {
	for _, p := range m.policiesOf(w) {
		if p.Order != nil {
			continue // see listCalico
		}
		if p.Isolates(dir) {
			return p
		}
	}
	return nil
}

// adoptExisting gives each subject the earlier suggestions for its pods, and the name of the best.
func (m *maker) adoptExisting(namespace string, subjects []*subject) {
	if len(m.suggestedBefore[namespace]) == 0 {
		return
	}

	bySelector := map[string]*subject{}
	for _, s := range subjects {
		bySelector[metav1.FormatLabelSelector(new(s.workload.selector.LabelSelector()))] = s
	}

	var changed []k8s.Object
	for _, o := range m.suggestedBefore[namespace] {
		if o.Name == sharedName || o.Name == defaultDenyName || m.isNamespacePolicy(o) {
			continue
		}

		_, selector := inventory.Subject(o)
		if s := bySelector[metav1.FormatLabelSelector(selector)]; s != nil {
			s.before = append(s.before, o.Resource)
		} else {
			changed = append(changed, o)
		}
	}

	for _, o := range changed {
		_, selector := inventory.Subject(o)
		if i := slices.IndexFunc(subjects, wasFor(selector)); i >= 0 {
			subjects[i].before = append(subjects[i].before, o.Resource)
		} else {
			m.note("%s is for no workload of this record, and stays as it is", o.Resource)
		}
	}

	given := map[string]bool{}
	for _, s := range subjects {
		if i := slices.IndexFunc(s.before, func(r types.Resource) bool { return !given[r.Name] }); i >= 0 {
			s.name = s.before[i].Name
			given[s.name] = true
		}
	}
}

// wasFor returns a test whether an earlier selector matches pods of a subject, or only pods that its new selector matches too.
func wasFor(earlier *metav1.LabelSelector) func(*subject) bool {
	before, err := metav1.LabelSelectorAsSelector(earlier)
	return func(s *subject) bool {
		if err != nil || len(earlier.MatchLabels) == 0 || s.workload.selector.IsOpen() {
			return false
		}
		return s.workload.selector.Matches(earlier.MatchLabels) ||
			slices.ContainsFunc(s.workload.pods, func(p *pod) bool { return before.Matches(kubelabels.Set(p.Labels)) })
	}
}

// kindBefore returns the kind of the object that has the subject's name, or "". Of two, the one that can say more wins.
func (s subject) kindBefore() (kind string) {
	for _, r := range s.before {
		if r.Name == s.name && (kind == "" || kind == k8s.KindNetworkPolicy) {
			kind = r.Kind
		}
	}
	return kind
}

// listOpen says which workloads no policy will isolate, and which of the user's policies allow more than the suggested ones.
func (m *maker) listOpen() (lines []string) {
	var unisolated [2][]string
	wider := map[string][]string{} // workloads, by the text about a policy
	for _, w := range m.groups {
		if !m.covers(w.namespace) || m.isDeleted(w.namespace) || m.isCoarse(w.namespace) {
			continue
		}

		for _, dir := range directions {
			byNamespace := m.deniesByDefault(w.namespace) || (dir == types.Ingress && m.isClosedByNamespace(w))
			if !m.judged[w.id][dir] && !byNamespace && m.isolatedBy(w, dir) == nil {
				unisolated[dir] = append(unisolated[dir], w.String())
			}
		}
		for _, p := range m.policiesOf(w) {
			for _, r := range p.Rules {
				if peers := pernamespace.Strangers(r, w.namespace, m.cluster); peers != "" {
					text := p.Resource.String() + " " + pernamespace.Allows(r, peers) + " of "
					wider[text] = append(wider[text], w.String())
				}
			}
		}
	}

	list := func(names []string) string { return some(slices.Compact(slices.Sorted(slices.Values(names))), 30) }
	for _, dir := range directions {
		if unisolated[dir] != nil {
			lines = append(lines, fmt.Sprintf("the %s of %s", dir, list(unisolated[dir])))
		}
	}

	lines = append(lines, m.openForNewPods()...)
	lines = append(lines, m.listScrapers()...)
	lines = append(lines, m.listControllers()...)
	lines = append(lines, m.listCalico()...)

	for _, text := range slices.Sorted(maps.Keys(wider)) {
		lines = append(lines, text+list(wider[text]))
	}
	if m.inventory == nil {
		lines = append(lines, "whatever the cluster's other policies allow; only --live reads them")
	}
	return lines
}

// openForNewPods says where no policy will isolate a new pod.
func (m *maker) openForNewPods() []string {
	all := slices.Sorted(maps.Keys(m.byNamespace))
	open := slices.DeleteFunc(slices.Clone(all), m.deniesByDefault)

	const advice = "; --default-deny isolates all pods of each namespace"
	switch {
	case m.coarse.isUsed || len(m.coarse.policies) > 0:
		return m.openBesideNamespacePolicies(open)
	case len(open) == len(all):
		return []string{"pods that no policy selects, such as new ones" + advice}
	case len(open) == 0:
		return []string{"namespaces without a policy " + defaultDenyName + ", such as new ones"}
	}
	return []string{"pods that no policy selects, such as new ones, in new namespaces and in " + some(open, 30) + advice}
}
