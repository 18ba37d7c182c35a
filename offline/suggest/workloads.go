package suggest

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"github.com/weirnet/weir/offline/inventory"
	"github.com/weirnet/weir/offline/warnings"
	"github.com/weirnet/weir/pkg/history"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/policy/pernamespace"
	"github.com/weirnet/weir/pkg/policy/target"
	"github.com/weirnet/weir/pkg/policy/types"
)

// pod stands for the recorded or present pods that have the same owner and labels.
type pod struct {
	inventory.LabelledPod
	namespace string
	peer      string // the other cluster that runs it; empty: none
	identity  labels.LabelArray
	served    []inventory.ServedPort
	declared  map[port]bool // by a container or a Service

	recorded, present bool
	judged            bool // in any direction
	unselectable      bool // no policy can name it for long
	peerKey           string
	names             []history.Workload // of the present pods for which it stands

	chosen   *inventory.Workload // several may have one selector, and so one workload
	workload *workload
}

// workload is the pods that have one selector, and so one policy.
type workload struct {
	group
	selector inventory.Selector
	id       string
	name     string // for people, without the namespace
	pods     []*pod
	doubts   []string // what was said about its selector
	ignored  []string // the label keys of its pods that the user has left out of the selector, sorted
}

func (w *workload) String() string { return w.namespace + "/" + w.name }

func (w *workload) isRecorded() bool {
	return slices.ContainsFunc(w.pods, func(p *pod) bool { return p.recorded })
}

func (w *workload) owners() (owners []string) {
	for _, p := range w.pods {
		if p.Owner != "" {
			owners = append(owners, p.Owner)
		}
	}
	slices.Sort(owners)
	return slices.Compact(owners)
}

// selected returns a copy of an end after takeSelector.
func (e end) selected() *end {
	e.takeSelector()
	return &e
}

// takeSelector puts the selector of the end's workload in place of its labels.
func (e *end) takeSelector() {
	switch {
	case e.pod == nil:
	case e.pod.workload == nil:
		e.unselectable = true
	default:
		e.labels, e.id = e.pod.workload.labels, e.pod.workload.id
	}
}

// workload returns nil for an end that has none.
func (e *end) workload() *workload {
	return e.pod.workloadOrNil()
}

func (p *pod) workloadOrNil() *workload {
	if p == nil {
		return nil
	}
	return p.workload
}

// findWorkloads gives each pod of the sightings its workload.
func (m *maker) findWorkloads(all []sighting) {
	byNamespace := m.recordedPods(all)
	numberConnections(all)

	for _, namespace := range m.inventory.Namespaces() {
		namespace = cmp.Or(m.nsGroups.ofMember[namespace], namespace)
		if byNamespace[namespace] == nil && m.covers(namespace) {
			byNamespace[namespace] = []*pod{}
		}
	}

	for place, pods := range byNamespace {
		if namespace, peer := target.CutCluster(place); peer != "" {
			m.choosePeerSelectors(namespace, peer, pods)
		} else {
			m.chooseSelectors(namespace, m.withPresentPods(namespace, pods))
		}
	}
}

// recordedPods links each end to its pod, and returns the selectable pods by namespace. That of a peer is NAMESPACE@CLUSTER.
func (m *maker) recordedPods(all []sighting) map[string][]*pod {
	peerOf := m.peersIn(all)
	known := map[[3]string]*pod{}
	link := func(e *end) {
		key := [3]string{e.id, e.owner, peerOf(e)}
		if known[key] == nil {
			known[key] = &pod{
				LabelledPod: inventory.LabelledPod{Owner: e.owner, Labels: e.labels, OwnerSelector: e.ownerSelector},
				namespace:   e.namespace,
				peer:        peerOf(e),
				identity:    e.identity,
				recorded:    true,
			}
		}

		e.pod = known[key]
		if e.podName != "" && (e.pod.Name == "" || e.podName < e.pod.Name) {
			e.pod.Name = e.podName
		}
		mayRunAgain := strings.HasPrefix(e.owner, "CronJob/") && !m.hasUsableLabel(e.namespace, e.labels)
		e.pod.unselectable = e.pod.unselectable || mayRunAgain || (e.changing && len(e.labels) == 0)
	}

	for i := range all {
		s := &all[i]
		for dir, e := range s.ends() {
			if e.isPod() {
				if e.pod == nil {
					link(e)
				}
				e.pod.judged = e.pod.judged || s.outcomes[dir] != ""
			}
		}
		if s.to.isPod() && s.service != "" {
			s.to.pod.addService(s.service, m.inventory)
		}
	}

	byNamespace := map[string][]*pod{}
	for _, p := range known {
		place := target.InCluster(p.namespace, p.peer)
		p.peerKey = place + " " + inventory.PeerKey(p.LabelledPod, m.selectorOptions(place))
		if !p.unselectable {
			byNamespace[place] = append(byNamespace[place], p)
			continue
		}

		if m.isCoarse(p.namespace) { // a call that needs its labels is reported as not allowed
			continue
		}
		kind, name, _ := strings.Cut(p.Owner, "/")
		text := fmt.Sprintf("no selector can last for the %s %s/%s, whose pods have only labels that change, so its connections are not allowed; "+
			"add a label such as app.kubernetes.io/name: %[3]s to its pod template, and let it run again", kind, p.namespace, name)
		m.addWarning(warnings.Warning{Kind: warnings.Unselectable, Subject: p.namespace + "/" + name, Text: text, IsGone: m.isGone(p)})
	}
	return byNamespace
}

func (m *maker) hasUsableLabel(namespace string, podLabels map[string]string) bool {
	options := m.selectorOptions(namespace)
	for key := range podLabels {
		if !options.Ignores(key) {
			return true
		}
	}
	return false
}

func (p *pod) addService(name string, cluster *inventory.Inventory) {
	at, found := slices.BinarySearchFunc(p.Services, name, func(s inventory.Service, name string) int { return cmp.Compare(s.Name, name) })
	if found {
		return
	}

	service := inventory.Service{Name: name, Selector: cluster.ServiceSelector(name)}
	if own, _, _ := strings.Cut(name, "/"); own != p.namespace { // the pod is in a group
		service.Selector = pernamespace.CommonLabels(own, service.Selector)
	}
	p.Services = slices.Insert(p.Services, at, service)
}

// numberConnections tells each pod what it did. DNS is left out, because it says nothing about a pod.
func numberConnections(all []sighting) {
	type connection struct {
		peer      string
		addr      netip.Addr
		port      port
		direction int
		judged    bool
	}

	numbers := map[connection]int{}
	for i := range all {
		s := &all[i]
		ends := s.ends()
		for dir, own := range ends {
			if own.pod == nil || !s.passed || (dir == int(types.Egress) && s.port.isDNS()) {
				continue
			}

			c := connection{port: s.port, direction: dir, judged: s.outcomes[dir] != ""}
			switch peer := ends[1-dir]; {
			case peer.pod != nil:
				c.peer = peer.pod.peerKey
			case len(s.names) > 0:
				c.peer = s.names[0]
			default:
				c.addr = peer.addr
			}
			if numbers[c] == 0 {
				numbers[c] = len(numbers) + 1
			}
			own.pod.Connections = append(own.pod.Connections, numbers[c])
		}
	}
}

// ends returns the pod that judges in each direction.
func (s *sighting) ends() [2]*end { return [2]*end{types.Ingress: s.to, types.Egress: s.from} }

// withPresentPods adds the pods of the cluster. One that no selector could tell from a recorded pod counts as that,
// unless it is a rival.
func (m *maker) withPresentPods(namespace string, pods []*pod) []*pod {
	options := m.selectorOptions(namespace)
	labelsOf := func(podLabels map[string]string) string {
		usable := maps.Clone(podLabels)
		if m.hasUsableLabel(namespace, podLabels) {
			maps.DeleteFunc(usable, func(key, _ string) bool { return options.Ignores(key) })
		}
		return group{labels: usable}.key()
	}

	slices.SortFunc(pods, func(a, b *pod) int {
		if order := cmp.Or(cmp.Compare(a.Owner, b.Owner), cmp.Compare(a.Name, b.Name)); order != 0 {
			return order
		}
		return cmp.Compare(a.identity.Key(), b.identity.Key())
	})

	alike := map[string][]*pod{}
	called := map[string]bool{}
	for _, p := range pods {
		alike[labelsOf(p.Labels)] = append(alike[labelsOf(p.Labels)], p)
		for _, s := range p.Services {
			called[s.Name] = true
		}
	}

	for _, member := range m.presentPods(namespace) {
		if strings.HasPrefix(member.Owner, "CronJob/") && !m.hasUsableLabel(namespace, member.Labels) {
			continue
		}

		key := labelsOf(member.Labels)
		if alike[key] == nil || m.isRival(namespace, member.Owner, alike[key]) {
			key += "\x00\x00" + member.Owner // unrecorded pods join their workloads by their owners
		}
		if alike[key] == nil {
			p := &pod{
				LabelledPod: inventory.LabelledPod{Name: member.Name, Owner: member.Owner, Labels: member.Labels},
				namespace:   namespace,
				identity:    m.identityIn(namespace, member.Labels),
			}
			alike[key] = []*pod{p}
			pods = append(pods, p)
		}

		for _, p := range alike[key] {
			p.present = true
			p.names = append(p.names, member.name)
			for _, declared := range member.ContainerPorts() {
				p.declare(portOf(declared))
			}
			for _, served := range member.Ports {
				p.declare(portOf(served))
				p.addServed(served)
				if called[served.Service] {
					p.addService(served.Service, m.inventory)
				}
			}
		}
	}
	return pods
}

// isRival reports whether an owner is a lasting workload beside those of some recorded pods, which all still exist.
// If it has their labels, it gets their rights, and the user must hear of that.
func (m *maker) isRival(namespace, owner string, recorded []*pod) bool {
	isLasting := strings.HasPrefix(owner, "CronJob/") || m.inventory.Selector(namespace, owner) != nil
	mayBeOwn := func(p *pod) bool { return p.Owner == owner || m.inventory.Selector(namespace, p.Owner) == nil }
	return isLasting && !slices.ContainsFunc(recorded, mayBeOwn)
}

func (p *pod) addServed(served inventory.ServedPort) {
	same := func(o inventory.ServedPort) bool {
		return o.Service == served.Service && o.ServicePort == served.ServicePort && portOf(o) == portOf(served)
	}
	if !slices.ContainsFunc(p.served, same) {
		p.served = append(p.served, served)
	}
}

func (m *maker) chooseSelectors(namespace string, pods []*pod) {
	given := make([]inventory.LabelledPod, len(pods))
	for i, p := range pods {
		if selector := m.inventory.Selector(namespace, p.Owner); selector != nil {
			p.OwnerSelector = selector
		}
		given[i] = p.LabelledPod
	}

	options := m.selectorOptions(namespace)
	for i, chosen := range inventory.ChooseSelectors(given, options) {
		p := pods[i]
		g := group{namespace, chosen.Selector.Labels}
		id := workloadID(g, chosen.Selector)
		if m.groups[id] == nil {
			m.groups[id] = &workload{group: g, selector: chosen.Selector, id: id, name: cmp.Or(chosen.Name, nameByLabels(g.labels))}
		}
		p.chosen = chosen
		p.workload = m.groups[id]
		p.workload.pods = append(p.workload.pods, p)
		p.noteIgnored(options)
	}

	warned := map[*inventory.Workload]bool{}
	for _, p := range pods {
		if !p.recorded || warned[p.chosen] {
			continue
		}
		warned[p.chosen] = true
		if m.isCoarse(namespace) {
			m.coarse.unwarned = append(m.coarse.unwarned, p)
		} else {
			m.warnOfSelector(p)
		}
	}
}

func workloadID(g group, s inventory.Selector) string {
	if len(s.With)+len(s.Without) > 0 {
		return g.key() + "\x00\x00" + s.String()
	}
	return g.key()
}

func (m *maker) warnOfSelector(p *pod) {
	chosen := p.chosen
	doubt := warnings.Warning{Kind: chosen.DoubtKind, Text: chosen.Doubt}

	switch {
	case chosen.Selector.IsOpen():
		// The harm is in the policy, so it outlasts the pod.
		doubt = warnings.Warning{Kind: warnings.NoLabels, Subject: p.namespace}
		doubt.Text = fmt.Sprintf("a pod of %s has no labels, so its selector also matches future workloads there, which get its rights and its limits; "+
			"label or delete it, discard this suggestion, and suggest again with --since", p.namespace)
		m.addWarning(doubt)

	case doubt.Text != "":
		name := p.namespace + "/" + cmp.Or(chosen.Name, p.workload.name)
		doubt.Subject = name + " (" + chosen.DoubtDetail + ")"
		if p.Name != "" {
			name += " (pod " + p.Name + ")"
		}
		doubt.Text = name + ": " + doubt.Text
		doubt.IsGone = m.isGone(p.workload.pods...)
		m.addWarning(doubt)

	case !m.hasUsableLabel(p.namespace, chosen.Selector.Labels) && len(chosen.Selector.With) == 0:
		doubt.Text = fmt.Sprintf("%s have only labels that change, so the selectors use these; give the pods a label that stays",
			describe(&end{namespace: p.namespace, labels: chosen.Selector.Labels}))
		m.note("%s", doubt.Text)

	default:
		return
	}
	p.workload.doubts = append(p.workload.doubts, doubt.Text)
}

// warnIfGone names a workload that should always have pods, and of which the cluster has none. Those of runs come and go.
func (m *maker) warnIfGone(w *workload) {
	isPermanent := func(p *pod) bool {
		kind, _, _ := strings.Cut(p.Owner, "/")
		return slices.Contains([]string{"Deployment", "StatefulSet", "DaemonSet"}, kind)
	}
	present := slices.ContainsFunc(w.pods, func(p *pod) bool { return p.present })
	if len(m.inventory.Namespaces()) > 0 && !present && !m.nsGroups.isGroup(w.namespace) && slices.ContainsFunc(w.pods, isPermanent) {
		m.warnOf(w, warnings.NoPresentPod, "", "%s: its selector %s matches no present pod; "+
			"if the workload is gone, discard this suggestion, and leave it out with --since", w, w.selector)
		if m.isGone(w.pods...) {
			m.note("the record has workloads that are gone, and they get rules too; in a first suggestion, --since leaves them out")
		}
	}
}
