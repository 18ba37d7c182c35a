package opendenials

import (
	"context"
	"maps"
	"net/netip"
	"sync"
	"time"

	"github.com/weirnet/weir/pkg/history"
	"github.com/weirnet/weir/pkg/workload"
	"github.com/weirnet/weir/pkg/workload/tables"
)

// KnownNodes remembers the nodes that the agent has seen. When one leaves, its addresses and those of its pods become
// outside ones, and clients such as Prometheus and Redis go on calling them. The zero value knows none.
type KnownNodes struct {
	mu       sync.Mutex
	podCIDRs map[netip.Prefix]bool // bounded by the cluster's pod CIDR, whose parts are used again
	present  map[netip.Addr]bool
	departed map[netip.Addr]time.Time
}

// Follow reads the nodes until ctx ends.
func (n *KnownNodes) Follow(ctx context.Context, rows *tables.Tables) {
	for ctx.Err() == nil {
		txn := rows.DB.ReadTxn()
		_, changed := rows.NodeNetworks(txn)
		var nodes []*workload.Node
		for node := range rows.Nodes.All(txn) {
			nodes = append(nodes, node)
		}
		n.update(nodes)

		select {
		case <-changed:
		case <-ctx.Done():
		}
	}
}

func (n *KnownNodes) update(nodes []*workload.Node) {
	n.mu.Lock()
	defer n.mu.Unlock()

	if n.podCIDRs == nil {
		n.podCIDRs = map[netip.Prefix]bool{}
		n.departed = map[netip.Addr]time.Time{}
	}
	for addr := range n.present {
		n.departed[addr] = time.Now()
	}

	n.present = map[netip.Addr]bool{}
	for _, node := range nodes {
		for _, p := range node.PodCIDRs {
			n.podCIDRs[p] = true
		}
		for _, addr := range node.Addresses {
			n.present[addr] = true
		}
	}
	maps.DeleteFunc(n.departed, func(addr netip.Addr, left time.Time) bool { return n.present[addr] || isLongAgo(left) })
}

// isLongAgo reports whether a machine outside the cluster may have got the address of a departed node by now.
func isLongAgo(left time.Time) bool { return time.Since(left) > history.DenialLifetime }

// HasDeparted reports whether an address was that of a node which has left in the last hour.
func (n *KnownNodes) HasDeparted(addr netip.Addr) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return !isLongAgo(n.departed[addr])
}

// InPodNetwork reports whether an address is or was for the pods of a node.
func (n *KnownNodes) InPodNetwork(addr netip.Addr) bool {
	n.mu.Lock()
	defer n.mu.Unlock()

	for bits := range addr.BitLen() + 1 {
		if n.podCIDRs[netip.PrefixFrom(addr, bits).Masked()] {
			return true
		}
	}
	return false
}
