package staged

import (
	"github.com/weirnet/weir/offline/simulate"
	"github.com/weirnet/weir/pkg/history"
)

// Owners returns the workload of each pod of a sketch as a history names it, by NAMESPACE/NAME of the pod.
func Owners(s simulate.Sketch) map[string]history.Workload {
	owners := map[string]history.Workload{}
	for _, p := range s.Pods {
		owners[p.Key()] = history.NewWorkload(p.Namespace, "", p.Name)
	}
	for _, w := range s.Workloads {
		for _, pod := range w.Pods {
			owners[pod] = history.NewWorkload(w.Namespace, w.Kind+"/"+w.Name, "")
		}
	}
	return owners
}
