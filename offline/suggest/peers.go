package suggest

import (
	"cmp"
	"maps"
	"slices"

	"github.com/weirnet/weir/offline/inventory"
	"github.com/weirnet/weir/offline/warnings"
	"github.com/weirnet/weir/pkg/policy/target"
)

// peersIn returns a function that tells the other cluster of a pod. The own one is that of the pods that were judged.
func (m *maker) peersIn(all []sighting) func(*end) string {
	own := map[string]bool{m.cluster: true}
	for i := range all {
		for dir, e := range all[i].ends() {
			own[e.cluster] = own[e.cluster] || all[i].outcomes[dir] != ""
		}
	}

	return func(e *end) string {
		if own[e.cluster] {
			return ""
		}
		return e.cluster
	}
}

// choosePeerSelectors is chooseSelectors for the recorded pods of another cluster. Their workloads
// get no policies, and have nothing in common with local ones of the same labels.
func (m *maker) choosePeerSelectors(namespace, peer string, pods []*pod) {
	slices.SortFunc(pods, func(a, b *pod) int { return cmp.Compare(a.identity.Key(), b.identity.Key()) })
	given := make([]inventory.LabelledPod, len(pods))
	for i, p := range pods {
		given[i] = p.LabelledPod
	}

	workloads := map[string]*workload{}
	for i, chosen := range inventory.ChooseSelectors(given, m.selectorOptions(target.InCluster(namespace, peer))) {
		g := group{namespace, chosen.Selector.Labels}
		id := workloadID(g, chosen.Selector) + "\x00@" + peer
		if workloads[id] == nil {
			workloads[id] = &workload{group: g, selector: chosen.Selector, id: id, name: target.InCluster(nameByLabels(g.labels), peer)}
		}
		pods[i].workload = workloads[id]
	}

	for _, id := range slices.Sorted(maps.Keys(workloads)) {
		if w := workloads[id]; w.selector.IsOpen() {
			doubt := "a pod of " + target.InCluster(namespace, peer) + " has no labels, so its selector matches other pods there too"
			w.doubts = append(w.doubts, doubt)
			m.addWarning(warnings.Warning{Kind: warnings.NoLabels, Subject: target.InCluster(namespace, peer), Text: doubt})
		}
	}
}

// warnIfGlobal names a called Service whose backends in other clusters may be missing from the record.
func (m *maker) warnIfGlobal(s *sighting) {
	if s.service == "" || s.to.pod == nil || (s.to.pod.peer == "" && !m.inventory.IsGlobal(s.service)) {
		return
	}
	m.warn(warnings.GlobalService, s.service, "the Service %s has backends in several clusters, and the rules allow only those that were recorded; "+
		"to check a failover, run weir policy lint DIR --peer NAME=DIR with the objects of each cluster", s.service)
}
