package recorder

import (
	"context"
	"net/netip"
	"slices"
	"time"

	"github.com/weirnet/weir/pkg/history"
	"github.com/weirnet/weir/pkg/workload"
)

// PodFinder returns the pod with a name, as namespace/name, or without a name the one at an address; nil: there is none.
type PodFinder func(name string, addr netip.Addr) *workload.Pod

// NamePods completes the rows that were recorded before the agent knew the pods.
func (r *Recorder) NamePods(ctx context.Context, find PodFinder) {
	select {
	case <-r.loaded:
	case <-ctx.Done():
		return
	}

	r.mu.Lock()
	defer r.mu.Unlock()
	r.drain()

	selected := r.node.SelectedKeys()
	named := func(e *history.End, name string, addr netip.Addr, seen time.Time) (*history.End, string) {
		if e.Workload != "" || e.Namespace() == "" {
			return e, name
		}
		pod := find(name, addr)
		if pod == nil || pod.Namespace != e.Namespace() || !e.Fits(pod) {
			return e, name
		}

		peer := e.Peer(addr, pod.Key())
		peer.Workload = pod.Workload
		end := history.EndOf(&peer, seen, func(key string) bool { return selected[key] })
		end.Omitted = slices.Sorted(slices.Values(append(end.Omitted, e.Omitted...)))
		return end, pod.Key()
	}

	r.table.Revise(func(recorded *history.Row) *history.Row {
		row := *recorded
		x := &row.Example
		row.From, x.FromPod = named(row.From, x.FromPod, x.FromAddr, row.Last)
		row.To, x.ToPod = named(row.To, x.ToPod, x.ToAddr, row.Last)
		return &row
	})
}
