package router

import (
	"net/netip"
	"slices"

	"go4.org/netipx"

	"github.com/weirnet/weir/pkg/datapath/tunnel"
	"github.com/weirnet/weir/pkg/egress/kernel"
	"github.com/weirnet/weir/pkg/node/cluster"
	"github.com/weirnet/weir/pkg/workload"
)

// minIPv6MTU is the least MTU of a link for IPv6, in bytes.
const minIPv6MTU = 1280

// network is the cluster as this node sees it.
type network struct {
	kernel.Network
	paths  map[string]kernel.Path // by the name of another node
	silent map[string]bool
}

func (n network) hasFamily(ipv6 bool) bool { return (ipv6 && n.IPv6) || (!ipv6 && n.IPv4) }

// network needs the MTU of pods, and that of their routes, which is 0 without a tunnel.
func (s Settings) network(nodes []cluster.Node, podMTU, routeMTU int) network {
	n := network{
		Network: kernel.Network{Node: s.Node, Port: s.Port, IPv4: s.hasPool(false), IPv6: s.hasPool(true), Returns: map[netip.Prefix]kernel.Path{}},
		paths:   map[string]kernel.Path{},
		silent:  map[string]bool{},
	}

	local := &workload.Node{}
	if i := slices.IndexFunc(nodes, func(node cluster.Node) bool { return node.Local }); i >= 0 {
		local = nodes[i].Node
	}
	n.Pools = s.Pools
	n.Unmasqueraded = s.Unmasqueraded
	n.Own = distinct(local.Addresses)

	outerIPv6 := false
	for _, node := range nodes {
		if node.Cluster != "" { // a peer's node is neither a gateway nor may it use one
			continue
		}
		n.Nodes = append(n.Nodes, node.Addresses...)
		path, found := s.path(local, node.Node)
		if !found {
			continue
		}

		n.paths[node.Name] = path
		n.silent[node.Name] = node.Silent
		outerIPv6 = outerIPv6 || path.Remote.Is6()
		for _, p := range node.Paths {
			if p.OfPods() && p.State != cluster.Overlapping {
				n.Returns[p.Prefix] = path
			}
		}
	}
	n.Nodes = distinct(n.Nodes)
	n.Inside = s.inside(nodes)

	n.MTU = routeMTU
	if n.MTU == 0 {
		n.MTU = podMTU - tunnel.Overhead(outerIPv6)
	}
	if n.IPv6 {
		n.MTU = max(n.MTU, minIPv6MTU)
	}
	return n
}

func (s Settings) inside(nodes []cluster.Node) *netipx.IPSet {
	var inside netipx.IPSetBuilder
	for _, p := range slices.Concat(s.Pools, s.Inside) {
		inside.AddPrefix(p)
	}
	for _, node := range nodes {
		for _, a := range node.Addresses {
			inside.Add(a)
		}
		for _, p := range node.Paths {
			if p.State != cluster.Refused {
				inside.AddPrefix(p.Prefix)
			}
		}
	}
	set, _ := inside.IPSet() // all are valid
	return set
}

// path chooses the outer addresses as the tunnel between pods does, because encryption admits no others.
func (s Settings) path(local, remote *workload.Node) (_ kernel.Path, found bool) {
	for _, ipv6 := range []bool{s.UnderlayIPv6, !s.UnderlayIPv6} {
		p := kernel.Path{Local: tunnelEnd(local, ipv6), Remote: tunnelEnd(remote, ipv6)}
		if p.Local.IsValid() && p.Remote.IsValid() {
			return p, !slices.Contains(local.Addresses, p.Remote)
		}
	}
	return kernel.Path{}, false
}

// tunnelEnd returns the node's first address of a family. An external one, which may be a cloud's NAT, comes last.
func tunnelEnd(n *workload.Node, ipv6 bool) (external netip.Addr) {
	for _, a := range n.Addresses {
		switch {
		case a.Is6() != ipv6:
		case !slices.Contains(n.External, a):
			return a
		case !external.IsValid():
			external = a
		}
	}
	return external
}

func (s Settings) hasPool(ipv6 bool) bool {
	return slices.ContainsFunc(s.Pools, func(p netip.Prefix) bool { return p.Addr().Is6() == ipv6 })
}

func distinct(addresses []netip.Addr) []netip.Addr {
	return slices.Compact(slices.SortedFunc(slices.Values(addresses), netip.Addr.Compare))
}
