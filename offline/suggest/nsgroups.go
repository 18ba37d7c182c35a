package suggest

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/weirnet/weir/offline/inventory"
	"github.com/weirnet/weir/offline/proposal"
	"github.com/weirnet/weir/offline/warnings"
	"github.com/weirnet/weir/pkg/history"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/policy/clauses"
	"github.com/weirnet/weir/pkg/policy/k8s"
	"github.com/weirnet/weir/pkg/policy/pernamespace"
	"github.com/weirnet/weir/pkg/policy/types"
)

// namespaceGroups has the namespaces that share their policies. Each group counts as one namespace, which has its name.
type namespaceGroups struct {
	byName   map[string]pernamespace.Group
	ofMember map[string]string            // the name of its group
	labels   map[string]map[string]string // of all present and recorded namespaces

	pods   map[string][]map[string]string // by member, the labels that its pods really have
	former []k8s.Object                   // earlier suggestions for single members
}

func (g *namespaceGroups) isGroup(namespace string) bool {
	_, found := g.byName[namespace]
	return found
}

func (g *namespaceGroups) addPod(member string, podLabels map[string]string) {
	if !slices.ContainsFunc(g.pods[member], func(known map[string]string) bool { return maps.Equal(known, podLabels) }) {
		g.pods[member] = append(g.pods[member], podLabels)
	}
}

// membersOf returns a namespace itself, unless it stands for a group.
func (g *namespaceGroups) membersOf(namespace string) (members []string) {
	if !g.isGroup(namespace) {
		return []string{namespace}
	}
	for member, group := range g.ofMember {
		if group == namespace {
			members = append(members, member)
		}
	}
	slices.Sort(members)
	return members
}

// groupNamespaces moves the pods of the members into their groups.
func (m *maker) groupNamespaces(sightings []sighting) error {
	g := &m.nsGroups
	for _, group := range m.opts.Layout.Groups {
		g.byName[group.Name()] = group
	}
	if len(g.byName) > 0 && m.opts.Kind == k8s.KindNetworkPolicy {
		return fmt.Errorf("a group of namespaces needs clusterwide policies, which no %s is; leave out --kind", m.opts.Kind)
	}

	maps.Copy(g.labels, m.inventory.NamespaceLabels())
	for i := range sightings {
		for _, e := range sightings[i].ends() {
			if _, isKnown := g.labels[e.namespace]; !isKnown && e.isPod() && e.cluster == m.cluster {
				g.labels[e.namespace] = pernamespace.NamespaceLabelsOf(e.identity)
			}
		}
	}
	if err := m.findMembers(); err != nil {
		return err
	}

	for i := range sightings {
		m.moveToGroup(sightings[i].from)
		m.moveToGroup(sightings[i].to)
	}
	return nil
}

func (m *maker) findMembers() error {
	g := &m.nsGroups
	for _, namespace := range slices.Sorted(maps.Keys(g.labels)) {
		if g.isGroup(namespace) {
			return fmt.Errorf("the namespace %s has the name of the group %s; choose another label", namespace, g.byName[namespace])
		}

		for name, group := range g.byName {
			if !group.Has(g.labels[namespace]) {
				continue
			}
			if other, isTaken := g.ofMember[namespace]; isTaken {
				return fmt.Errorf("the namespace %s has both %s and %s, but can be in only one group; remove a label or a group", namespace, group, g.byName[other])
			}

			g.ofMember[namespace] = name
			g.former = append(g.former, m.suggestedBefore[namespace]...)
			delete(m.suggestedBefore, namespace)
			m.ignoredBefore[name] = append(m.ignoredBefore[name], m.ignoredBefore[namespace]...)
			g.addPod(namespace, nil) // stands for the pods that come later
		}
	}

	for _, group := range m.opts.Layout.Groups {
		if g.membersOf(group.Name()) == nil && m.suggestedBefore[group.Name()] == nil {
			m.result.Proposal.UnknownGroups = append(m.result.Proposal.UnknownGroups, group)
			delete(g.byName, group.Name())
		}
	}

	m.opts.Namespace = cmp.Or(g.ofMember[m.opts.Namespace], m.opts.Namespace)
	return nil
}

// identityIn returns the labels of a pod.
func (m *maker) identityIn(namespace string, podLabels map[string]string) labels.LabelArray {
	pod := labels.Pod{Namespace: namespace, Cluster: m.cluster, Labels: podLabels, NamespaceLabels: m.nsGroups.labels[namespace]}
	if group, isGroup := m.nsGroups.byName[namespace]; isGroup {
		pod.NamespaceLabels = map[string]string{group.Key: group.Value}
	}

	return labels.PodLabels(pod)
}

func (m *maker) moveToGroup(e *end) {
	member := e.namespace
	group := m.nsGroups.ofMember[member]
	if group == "" || e.cluster != m.cluster {
		return
	}

	m.nsGroups.addPod(member, e.labels)
	e.namespace = group
	e.owner = pernamespace.CommonOwner(member, e.owner)
	*e = e.withLabels(pernamespace.CommonLabels(member, e.labels))
	e.identity = m.identityIn(group, e.labels)
}

// presentPod is a member of the inventory. In a group, it has the owner and the labels that all namespaces share.
type presentPod struct {
	inventory.Member
	name history.Workload
}

func (m *maker) presentPods(namespace string) (pods []presentPod) {
	for _, own := range m.nsGroups.membersOf(namespace) {
		for _, member := range m.inventory.Members(own) {
			p := presentPod{member, member.Workload(own)}
			if own != namespace {
				m.nsGroups.addPod(own, p.Labels)
				p.Owner, p.Labels = pernamespace.CommonOwner(own, p.Owner), pernamespace.CommonLabels(own, p.Labels)
			}
			pods = append(pods, p)
		}
	}
	return pods
}

// policiesInGroup is policiesOf for a workload that stands for pods of several namespaces.
func (m *maker) policiesInGroup(w *workload) (policies []*types.Policy) {
	for _, member := range m.nsGroups.membersOf(w.namespace) {
		for _, policy := range slices.Concat(m.usersPolicies[member], m.usersPolicies[""]) {
			if m.hasPodOfMemberIn(w, member, policy.Subject) {
				policies = append(policies, policy)
			}
		}
	}
	return policies
}

// hasPodOfMemberIn reports whether a selector matches a pod that a workload of a group has in one member.
func (m *maker) hasPodOfMemberIn(w *workload, member string, s labels.Selector) bool {
	return slices.ContainsFunc(m.nsGroups.pods[member], func(podLabels map[string]string) bool {
		return w.selector.Matches(podLabels) && s.Matches(m.identityIn(member, podLabels))
	})
}

// asSuggestionOfGroup returns an earlier policy of a group as one of the namespace that stands for it, and any other as it is.
func (m *maker) asSuggestionOfGroup(o k8s.Object) k8s.Object {
	if o.Namespace != "" || !strings.HasPrefix(o.Name, proposal.Prefix) {
		return o
	}

	translated, _ := k8s.Translate(o, k8s.Options{}) // the caller reports the error
	for _, group := range pernamespace.GroupsOf(translated.Policies) {
		if namespaced, ok := group.Namespaced(o); ok {
			m.nsGroups.byName[group.Name()] = group
			return namespaced
		}
	}
	return o
}

// asWritten undoes asSuggestionOfGroup.
func (m *maker) asWritten(o k8s.Object) k8s.Object {
	if group, isGroup := m.nsGroups.byName[o.Namespace]; isGroup {
		return group.Clusterwide(o)
	}
	return o
}

// finishGroups makes the policies of the groups clusterwide.
func (m *maker) finishGroups() error {
	p := &m.result.Proposal
	var written []k8s.Object
	for i, policy := range p.Policies {
		if m.nsGroups.isGroup(policy.Namespace) {
			p.Policies[i].Object = m.asWritten(policy.Object)
			m.result.Objects[i] = p.Policies[i].Object
			written = append(written, p.Policies[i].Object)
		}
	}
	for i, former := range p.Superseded {
		if group, isGroup := m.nsGroups.byName[former.Namespace]; isGroup {
			p.Superseded[i] = group.ClusterwideResource(former)
		}
	}

	policies, err := k8s.TranslateAll(written, k8s.Options{ClusterName: m.clusterName()})
	if err != nil {
		return fmt.Errorf("the policy for a group of namespaces is not valid: %w", err)
	}
	for _, name := range slices.Sorted(maps.Keys(m.nsGroups.byName)) {
		if m.covers(name) {
			p.Open = append(p.Open, m.openInGroup(name, policies))
		}
	}
	m.retireFormer(policies)
	return nil
}

// openInGroup says what the members can reach in each other. No policy can select the pods of its subject's own namespace.
func (m *maker) openInGroup(name string, policies []*types.Policy) string {
	if m.isCoarse(name) {
		line := fmt.Sprintf("all calls between the namespaces with the label %s; each namespace that gets it has their rights", m.nsGroups.byName[name])
		if m.isGivenGroup(name) {
			return line
		}
		return m.standing(line)
	}

	var calls []string
	for _, c := range clauses.Of(policies...) {
		if !c.Allows() || c.Direction != types.Ingress || c.Peer == nil || c.Peer.Labels == nil {
			continue
		}

		ports := "on all ports"
		if c.Port != nil {
			ports = c.Port.String()
		}
		for _, client := range m.workloadsIn(name, *c.Peer.Labels) {
			for _, server := range m.workloadsIn(name, c.Policy.Subject) {
				calls = append(calls, fmt.Sprintf("%s -> %s %s", client, server, ports))
			}
		}
	}
	slices.Sort(calls)

	text := fmt.Sprintf("the rights of %s, for each namespace that gets the label %s; ", name, m.nsGroups.byName[name])
	if calls == nil {
		return text + "by the policies of this suggestion, these namespaces reach only those pods of each other whose ingress is open"
	}
	return text + "these calls also pass from one such namespace into any other: " + strings.Join(slices.Compact(calls), ", ")
}

// noteIfGroup says that the rules of a subject for a peer in another group hold for all namespaces of that group.
func (m *maker) noteIfGroup(s subject, dir types.Direction, peer *end) {
	if group, isGroup := m.nsGroups.byName[peer.namespace]; isGroup && peer.namespace != s.namespace && !m.isCoarse(s.namespace) {
		m.note("the %s of %s has rules for pods of all namespaces with the label %s, also of future ones", dir, s.workload, group)
	}
}

// workloadsIn names those of a group that a selector matches.
func (m *maker) workloadsIn(namespace string, s labels.Selector) (names []string) {
	for _, w := range m.byNamespace[namespace] {
		if slices.ContainsFunc(w.pods, func(p *pod) bool { return s.Matches(p.identity) }) {
			names = append(names, w.name)
		}
	}

	// A kept rule also serves the next namespace while no member has such a pod.
	group := m.nsGroups.byName[namespace]
	isLabelOfGroup := func(r labels.Requirement) bool {
		return r.Key == group.PodKey() && r.Operator == labels.In && slices.Contains(r.Values, group.Value)
	}
	if names == nil && slices.ContainsFunc(s.Requirements(), isLabelOfGroup) {
		ofPods := slices.DeleteFunc(slices.Clone(s.Requirements()), isLabelOfGroup)
		return []string{clauses.Describe(labels.NewSelector(ofPods...))}
	}
	return names
}

// retireFormer lets the policies of the groups replace those of single members, unless a rule or an isolation would be lost.
func (m *maker) retireFormer(policies []*types.Policy) {
	p := &m.result.Proposal
	ofGroups := clauses.Set{Clauses: clauses.Of(policies...)}
	for member, pods := range m.nsGroups.pods {
		for _, podLabels := range pods {
			ofGroups.Pods = append(ofGroups.Pods, m.identityIn(member, podLabels))
		}
	}

	for _, former := range m.nsGroups.former {
		if !m.covers(m.nsGroups.ofMember[former.Namespace]) {
			continue
		}

		k := m.keep(former)
		lost := ofGroups.Uncovered(clauses.Of(k.before))
		if len(lost) == 0 || !m.opts.Layout.Grow {
			p.Retired = append(p.Retired, former.Resource)
			if pernamespace.IsCoarse(k.before) && !m.isCoarse(m.nsGroups.ofMember[former.Namespace]) { // it would keep the member wide open
				p.Superseded = append(p.Superseded, former.Resource)
			}
			continue
		}

		m.addWarning(warnings.Warning{Kind: warnings.UnmovedPolicy, Subject: fmt.Sprintf("%s (%s)", former.Resource, lost[0])})
		if k.isInDirectory || !m.opts.Layout.Files {
			p.Policies = append(p.Policies, k.Policy)
			m.result.Objects = append(m.result.Objects, k.Object)
		}
	}
}

// likeNamespaces returns the namespaces that are alike, and in no group.
func (m *maker) likeNamespaces() []pernamespace.GroupProposal {
	var candidates []pernamespace.GroupCandidate
	for namespace, workloads := range m.byNamespace {
		n := pernamespace.GroupCandidate{Name: namespace, Labels: m.nsGroups.labels[namespace]}
		for _, w := range workloads {
			for _, p := range w.pods {
				n.Add(p.Owner, w.labels)
			}
		}
		candidates = append(candidates, n)
	}
	return pernamespace.ProposeGroups(candidates)
}
