package tables

import (
	"iter"
	"net/netip"
	"slices"

	"github.com/cilium/statedb"
	"github.com/cilium/statedb/index"

	"github.com/weirnet/weir/pkg/workload"
)

// poolIndex has only the pods with an address in the node's own pools. An index of all addresses
// would cost tens of megabytes in a large cluster.
type poolIndex struct {
	pools []netip.Prefix
	index statedb.Index[*workload.Pod, bool]
}

func newPoolIndex(pools []netip.Prefix) poolIndex {
	keysOf := func(p *workload.Pod) index.KeySet {
		if hasAddressIn(p, pools) {
			return index.NewKeySet(index.Bool(true))
		}
		return index.KeySet{}
	}
	return poolIndex{pools, statedb.Index[*workload.Pod, bool]{Name: "pooled", FromObject: keysOf, FromKey: index.Bool}}
}

// PodsIn returns the pods that have an address in one of the prefixes, in the order of their keys.
// It reads all pods unless New was given each of the prefixes.
func (t *Tables) PodsIn(txn statedb.ReadTxn, prefixes []netip.Prefix) iter.Seq[*workload.Pod] {
	candidates := t.Pods.List(txn, t.pooled.index.Query(true))
	if slices.ContainsFunc(prefixes, func(p netip.Prefix) bool { return !slices.Contains(t.pooled.pools, p) }) {
		candidates = t.Pods.All(txn)
	}

	return func(yield func(*workload.Pod) bool) {
		for pod := range candidates {
			if hasAddressIn(pod, prefixes) && !yield(pod) {
				return
			}
		}
	}
}

func hasAddressIn(pod *workload.Pod, prefixes []netip.Prefix) bool {
	return slices.ContainsFunc(prefixes, func(p netip.Prefix) bool { return slices.ContainsFunc(pod.IPs, p.Contains) })
}
