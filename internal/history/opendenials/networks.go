package opendenials

import (
	"context"
	"net/netip"
	"sync"

	"github.com/weirnet/weir/pkg/workload/tables"
)

// PodNetworks remembers the pod CIDRs of all nodes that the agent has seen. When a node leaves, the addresses of its
// pods become outside ones, and clients such as Redis go on calling them for days. The zero value knows none.
type PodNetworks struct {
	mu       sync.Mutex
	prefixes map[netip.Prefix]bool // bounded by the cluster's pod CIDR, whose parts are used again
}

// Follow reads the nodes until ctx ends.
func (n *PodNetworks) Follow(ctx context.Context, rows *tables.Tables) {
	for ctx.Err() == nil {
		txn := rows.DB.ReadTxn()
		_, changed := rows.NodeNetworks(txn)
		for node := range rows.Nodes.All(txn) {
			n.add(node.PodCIDRs)
		}

		select {
		case <-changed:
		case <-ctx.Done():
		}
	}
}

func (n *PodNetworks) add(prefixes []netip.Prefix) {
	n.mu.Lock()
	defer n.mu.Unlock()

	if n.prefixes == nil {
		n.prefixes = map[netip.Prefix]bool{}
	}
	for _, p := range prefixes {
		n.prefixes[p] = true
	}
}

// Contains reports whether an address is or was for the pods of a node.
func (n *PodNetworks) Contains(addr netip.Addr) bool {
	n.mu.Lock()
	defer n.mu.Unlock()

	for bits := range addr.BitLen() + 1 {
		if n.prefixes[netip.PrefixFrom(addr, bits).Masked()] {
			return true
		}
	}
	return false
}
