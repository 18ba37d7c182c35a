package cluster

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"sync"

	"github.com/weirnet/weir/pkg/datapath/link"
	"github.com/weirnet/weir/pkg/datapath/route"
	"github.com/weirnet/weir/pkg/maps/nodemap"
	"github.com/weirnet/weir/pkg/workload"
)

// State says how packets get to a pod prefix.
type State string

// The states of a Path.
const (
	Local       State = "local"       // the prefix belongs to this node
	Direct      State = "direct"      // by a route of Weir
	Tunnelled   State = "tunnel"      // through the tunnel
	Routed      State = "routed"      // by a route of somebody else, which may be the default route
	Unreachable State = "unreachable" // there is no route, or the node does not answer
	Overlapping State = "overlapping" // another node's prefix has some of the addresses
	Refused     State = "refused"     // the prefix has addresses that cannot be those of pods
	Off         State = "off"         // routing, or the address family, is off on this node
)

// Node is a node with a Path for each of its pod prefixes.
type Node struct {
	*workload.Node
	Paths []Path
}

// Path is the way to a pod prefix.
type Path struct {
	Prefix  netip.Prefix
	State   State
	Via     netip.Addr // the next hop, or the other end of the tunnel; invalid: none
	Problem string     // the reason for Unreachable, Overlapping and Refused

	node   string
	ofPeer bool         // the node is in another cluster
	hop    route.Hop    // the node on a link of this one; zero: they share no link
	device link.Device  // of hop
	peer   nodemap.Peer // zero: packets do not take the tunnel
}

func (p *Path) tunnelled() bool { return p.peer.Local.IsValid() }

// OfPods reports whether the addresses of the prefix count as pods of another node.
func (p *Path) OfPods() bool { return p.State != Local && p.State != Refused && p.State != Off }

// neighbour returns the node that has the prefix; false: it is on no Ethernet link of this node.
func (p *Path) neighbour() (link.Neighbour, bool) {
	return link.Neighbour{IfIndex: p.hop.IfIndex, Addr: p.hop.Via}, p.device.Ethernet
}

// surroundings is the state of the kernel that a plan depends on.
type surroundings struct {
	addresses    []link.Address
	loopback     []netip.Addr // the addresses on lo, which are on no link
	defaults     []route.Default
	ours, others map[netip.Prefix]route.Hop
	toNodes      map[netip.Prefix]route.Hop    // like ours, in the table of the tunnel
	chosen       *route.Finder                 // for the routes of other programs
	peers        map[netip.Prefix]nodemap.Peer // behind the tunnel
	local        []netip.Addr                  // this node's ends of the tunnel, at most one for each family
}

// ends returns the first of the node's own addresses in each family, if a device has it.
func (k surroundings) ends(own []netip.Addr) []netip.Addr {
	return slices.DeleteFunc([]netip.Addr{firstOf(own, false), firstOf(own, true)}, func(a netip.Addr) bool { return !k.has(a) })
}

func (k surroundings) has(addr netip.Addr) bool {
	return slices.Contains(k.loopback, addr) || slices.ContainsFunc(k.addresses, func(a link.Address) bool { return a.Addr == addr })
}

// paths returns the paths of all nodes.
func paths(nodes []Node) (out []*Path) {
	for _, n := range nodes {
		for i := range n.Paths {
			out = append(out, &n.Paths[i])
		}
	}
	return out
}

// plan decides the path of every prefix. The rows of each cluster are sorted by name. It does not check
// whether a Routed prefix has a route.
func (s Settings) plan(rows []*workload.Node, k surroundings) []Node {
	nodes, own, transport := make([]Node, len(rows)), ownAddresses(rows), s.transport()
	var routed, fresh []*Path
	rowOf := map[*Path]*workload.Node{}
	listed := sync.OnceValue(func() listedAddresses { return addressesOf(rows) })
	for i, row := range rows {
		nodes[i] = Node{row, make([]Path, len(row.PodCIDRs))}
		for j, prefix := range row.PodCIDRs {
			p := &nodes[i].Paths[j]
			*p = Path{Prefix: prefix, node: row.Name, ofPeer: row.Cluster != ""}
			way, hasRoute := transport.path(row, *p, own, k)
			var rivals []*workload.Node
			if !hasRoute { // a wrong address of another node must not end the route and the source check
				rivals = listed().nodesIn(prefix, rows)
			}
			if p.State, p.Problem = s.admit(row, prefix, rivals, k); !p.OfPods() {
				continue
			}
			rowOf[p] = row
			if *p = way; hasRoute {
				routed = append(routed, p)
			} else {
				fresh = append(fresh, p)
			}
		}
	}
	// Of overlapping prefixes, that of a live node wins, and then the one that has its route already.
	candidates := slices.Concat(routed, fresh)
	slices.SortStableFunc(candidates, func(a, b *Path) int { return rowOf[a].CompareLiveness(rowOf[b]) })
	var taken []*Path
	contested := overlapping(candidates)
	for _, p := range candidates {
		if !contested[p] {
			transport.confirm(p, k)
			continue
		}
		if i := slices.IndexFunc(taken, func(o *Path) bool { return o.Prefix.Overlaps(p.Prefix) }); i >= 0 {
			*p = Path{Prefix: p.Prefix, node: p.node, ofPeer: p.ofPeer, State: Overlapping, Problem: fmt.Sprintf("it overlaps with %s of node %s", taken[i].Prefix, taken[i].node)}
			continue
		}
		taken = append(taken, p)
		transport.confirm(p, k)
	}
	return nodes
}

// lostPrefix and an address name a node whose object cannot be read.
const lostPrefix = "lost-"

// lostNodes returns a node for each of Weir's routes whose prefix no row has. So a node whose
// object cannot be read keeps its route and its source check, and its pods do not count as world.
// This node keeps its end of the tunnel likewise.
func (k surroundings) lostNodes(rows []*workload.Node) (out []*workload.Node) {
	var local []netip.Addr
	for _, p := range slices.SortedFunc(maps.Keys(k.ours), netip.Prefix.Compare) {
		addresses := []netip.Addr{k.ours[p].Via}
		if peer, ok := k.peers[p]; ok && peer.Remote().IsValid() {
			addresses = slices.DeleteFunc([]netip.Addr{peer.IPv4, peer.IPv6}, func(a netip.Addr) bool { return !a.IsValid() })
			local = append(local, peer.Local, k.ours[p].Source)
		}
		if !slices.ContainsFunc(rows, func(n *workload.Node) bool { return slices.Contains(n.PodCIDRs, p) }) {
			out = append(out, &workload.Node{Name: lostPrefix + addresses[0].String(), Addresses: addresses, PodCIDRs: []netip.Prefix{p}})
		}
	}
	if local = k.ends(slices.DeleteFunc(local, func(a netip.Addr) bool { return !a.IsValid() })); len(local) > 0 && ownAddresses(rows) == nil {
		out = append(out, &workload.Node{Name: lostPrefix + local[0].String(), Addresses: local, Local: true})
	}
	return out
}

// admit returns Routed for a prefix that needs a path, and the final state for any other.
func (s Settings) admit(node *workload.Node, p netip.Prefix, all []*workload.Node, k surroundings) (_ State, problem string) {
	pool := slices.IndexFunc(s.Pools, func(pool netip.Prefix) bool { return pool.Addr().Is4() == p.Addr().Is4() })
	switch {
	case node.Local:
		return Local, ""
	case !s.MultiNode || pool < 0:
		return Off, ""
	case s.Pools[pool].Overlaps(p):
		return Refused, fmt.Sprintf("it overlaps with this node's pool %s", s.Pools[pool])
	}
	if problem := k.conflict(p); problem != "" {
		return Refused, problem
	}
	for _, other := range all {
		if i := slices.IndexFunc(other.Addresses, p.Contains); i >= 0 && other != node {
			return Refused, fmt.Sprintf("it contains the address %s of node %s", other.Addresses[i], other.Name)
		}
	}
	return Routed, ""
}

// conflict names a network or router of this node that shares addresses with a prefix.
func (k surroundings) conflict(p netip.Prefix) string {
	for _, a := range k.addresses {
		if a.Network.Overlaps(p) {
			return fmt.Sprintf("it overlaps with the network %s of device %s", a.Network, a.Device.Name)
		}
	}
	for _, d := range k.defaults {
		if p.Contains(d.Via) {
			return fmt.Sprintf("it contains the router %s", d.Via)
		}
	}
	return ""
}

// hopTo finds the node's first address of a family that is on a link of this
// node. The source is one of own if possible, because other nodes know only these as
// remote-node.
func (k surroundings) hopTo(node *workload.Node, v4 bool, own []netip.Addr) (h route.Hop, d link.Device) {
	for _, via := range node.Addresses {
		if via.Is4() != v4 || k.has(via) {
			continue
		}
		for _, a := range k.addresses {
			switch {
			case !a.Network.Contains(via):
			case slices.Contains(own, a.Addr):
				return route.Hop{Via: via, IfIndex: a.Device.Index, Source: a.Addr}, a.Device
			case !h.Via.IsValid():
				h, d = route.Hop{Via: via, IfIndex: a.Device.Index}, a.Device
			}
		}
	}
	return h, d
}

// ownAddresses returns the addresses in this node's Node object.
func ownAddresses(rows []*workload.Node) []netip.Addr {
	for _, row := range rows {
		if row.Local {
			return row.Addresses
		}
	}
	return nil
}

// uplinks names the devices by which packets of pods leave: those with an address of the
// Node object, with a default route, or with another node on their link.
func (k surroundings) uplinks(nodes []Node, own []netip.Addr) (names []string) {
	for _, a := range k.addresses {
		if slices.Contains(own, a.Addr) {
			names = append(names, a.Device.Name)
		}
	}
	for _, d := range k.defaults {
		names = append(names, d.Link)
	}
	for _, p := range paths(nodes) {
		names = append(names, p.device.Name)
	}
	slices.Sort(names)
	return slices.DeleteFunc(slices.Compact(names), func(name string) bool { return name == "" })
}
