package folder

import (
	"github.com/weirnet/weir/offline/simulate"
)

// workloadsOf groups the running pods of a snapshot by their owners, in the order of the pods.
func workloadsOf(snap *Snapshot) []simulate.Workload {
	type id struct{ namespace, kind, name string }
	var all []simulate.Workload
	index := map[id]int{}

	for _, key := range snap.PodOrder {
		pod := snap.Pods[key]
		owner, owned := snap.Owners[key]
		if !owned || pod.Ended() {
			continue
		}

		workload := id{pod.Namespace, owner.Kind, owner.Name}
		i, known := index[workload]
		if !known {
			i = len(all)
			index[workload] = i
			all = append(all, simulate.Workload{Namespace: pod.Namespace, Kind: owner.Kind, Name: owner.Name})
			all[i].Selector = snap.Selector(pod.Namespace, owner)
		}
		all[i].Pods = append(all[i].Pods, key)
	}
	return all
}
