package conditions

import (
	"fmt"
	"iter"
	"maps"
	"net/netip"
	"slices"

	"github.com/weirnet/weir/pkg/endpoint"
	"github.com/weirnet/weir/pkg/health"
	"github.com/weirnet/weir/pkg/util/spell"
	"github.com/weirnet/weir/pkg/workload"
)

// exhaustedPools warns of the pools without a free address. pods is nil without a kubelet.
func exhaustedPools(pools []netip.Prefix, rows []*endpoint.Row, pods iter.Seq[*workload.Pod]) (out []health.Warning) {
	for _, pool := range pools {
		w := health.Warning{
			Subject: pool.String(),
			Breaks:  health.BreaksPods,
			Text:    fmt.Sprintf("the pool %s has no free address, so new pods cannot start", pool),
			Next:    "delete pods and their Pod objects, or give the node a larger pool",
		}
		if left := leftSandboxes(rows, pods); left != nil {
			w.Text += "; the container runtime has left sandboxes of these pods behind: " + spell.FirstFew(left, 3)
			w.Next = "remove these sandboxes on the node, as with crictl pods and crictl rmp --force"
		}
		out = append(out, w)
	}
	return out
}

// leftSandboxes names the pods that have several endpoints, or one without a Pod object, each with the number of these.
func leftSandboxes(rows []*endpoint.Row, pods iter.Seq[*workload.Pod]) (names []string) {
	if pods == nil {
		return nil
	}

	surplus := map[string]int{}
	for _, r := range rows {
		if r.Pod.Known() {
			surplus[workload.PodKey(r.Pod.Namespace, r.Pod.Name)]++
		}
	}
	for p := range pods {
		surplus[p.Key()]--
	}

	for _, pod := range slices.Sorted(maps.Keys(surplus)) {
		if surplus[pod] > 0 {
			names = append(names, fmt.Sprintf("%s (%d)", pod, surplus[pod]))
		}
	}
	return names
}
