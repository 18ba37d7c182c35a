package tables

import (
	"iter"

	"github.com/cilium/statedb"
	"github.com/cilium/statedb/index"

	"github.com/weirnet/weir/pkg/workload"
)

// podsWithHostPorts has only the few pods that hold a port of their node.
var podsWithHostPorts = statedb.Index[*workload.Pod, bool]{
	Name:    "host-ports",
	FromKey: index.Bool,
	FromObject: func(p *workload.Pod) index.KeySet {
		if len(p.HostPorts) > 0 && !p.Ended() {
			return index.NewKeySet(index.Bool(true))
		}
		return index.KeySet{}
	},
}

// PodsWithHostPorts returns the pods that have a host port and have not ended, in the order of their keys.
// The channel closes when one of them comes, goes or changes.
func (t *Tables) PodsWithHostPorts(txn statedb.ReadTxn) (iter.Seq2[*workload.Pod, statedb.Revision], <-chan struct{}) {
	return t.Pods.ListWatch(txn, podsWithHostPorts.Query(true))
}
