package kernel

import (
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"net/netip"
	"slices"

	"go4.org/netipx"

	"github.com/weirnet/weir/pkg/types"
)

// State is all that one node needs in its kernel. It must not be changed once a Writer has it.
type State struct {
	Network      Network
	Translations []Translation // with distinct MACs
	Steering     Steering      // of their addresses
	Named        []netip.Addr  // the egressIPs that this node should have, and all that move
	Reserved     []Reservation // with distinct addresses
	Groups       []Group       // with distinct tables and pods
}

// Network describes the cluster.
type Network struct {
	Node       string
	Port       uint16 // of UDP
	MTU        int    // of the device
	IPv4, IPv6 bool   // the families of pods

	Pools  []netip.Prefix // of this node's pods
	Own    []netip.Addr   // the addresses of this node
	Nodes  []netip.Addr   // of all nodes, which alone may send to the port
	Inside *netipx.IPSet  // the destinations that no policy concerns

	Unmasqueraded []netip.Prefix // further destinations that see the addresses of pods

	Returns map[netip.Prefix]Path // to the pods of other nodes
}

// Path has the outer addresses of the packets to a node.
type Path struct{ Local, Remote netip.Addr }

// Translation is a choice for which this node can be the gateway.
type Translation struct {
	MAC       types.MAC
	Addresses []netip.Addr          // at most one for each family
	Devices   map[netip.Addr]string // by which the packets of an address must leave; empty: any
	Moving    bool                  // the address is on no device
	Failover  bool                  // another gateway may carry a connection for a while
}

// Reservation keeps an egress address from the pods that its policies do not select.
type Reservation struct {
	Address      netip.Addr
	Destinations *netipx.IPSet // of its policies

	// Substitute is what those pods get if they leave by Device; invalid: masquerading chooses for them.
	Substitute netip.Addr
	Device     string
}

// Group is the local pods that have the same routes.
type Group struct {
	Pods   []netip.Addr
	Routes []Route // their destinations are disjoint
}

// Route says how packets leave. Without Path and Own they are dropped.
type Route struct {
	Exit         string // see plan.Exit
	Destinations *netipx.IPSet
	MAC          types.MAC
	Gateway      string // the name of its node
	Path         Path   // to the gateway
	Own          bool   // this node is the gateway
	Moving       bool   // the address follows the gateway, so connections outlast its change
}

// The tables lie far above those that people and other programs choose.
const (
	returnTable = 1 << 30 // of a gateway's replies; the tables of groups follow it
	tableCount  = 1<<30 - 1
)

// Table returns the number of the group's routing table. It does not depend on pods and gateways.
func (g Group) Table() int {
	var content []byte
	for _, r := range g.Routes {
		content = fmt.Appendln(content, r.Exit, r.MAC, r.Destinations.Ranges())
	}
	return tableFor(content)
}

func tableFor(content []byte) int {
	sum := sha256.Sum256(content)
	return returnTable + 1 + int(binary.BigEndian.Uint32(sum[:])%tableCount)
}

// Lookup returns the route of a packet, or nil if it leaves as without a policy.
func (g Group) Lookup(destination netip.Addr) *Route {
	i := slices.IndexFunc(g.Routes, func(r Route) bool { return r.Destinations.Contains(destination) })
	if i < 0 {
		return nil
	}
	return &g.Routes[i]
}

// NextHop returns the neighbour that has a MAC. That of IPv4 has room for only 28 bits of it.
func NextHop(mac types.MAC, ipv6 bool) netip.Addr {
	if ipv6 {
		address := [16]byte{0xfe, 0x80}
		copy(address[10:], mac[:])
		return netip.AddrFrom16(address)
	}
	const classE = 0xf0
	return netip.AddrFrom4([4]byte{classE | mac[2], mac[3], mac[4], mac[5]})
}

// nextHop is NextHop, unless this node may have that address: Linux refuses such a route.
// The neighbour then lies in 0.0.0.0/8, which no network uses.
func (n Network) nextHop(mac types.MAC, ipv6 bool) netip.Addr {
	hop := NextHop(mac, ipv6)
	inPool := slices.ContainsFunc(n.Pools, func(p netip.Prefix) bool { return p.Contains(hop) })
	if hop.Is4() && (inPool || slices.Contains(n.Own, hop)) {
		return netip.AddrFrom4([4]byte{0, mac[3], mac[4], mac[5]})
	}
	return hop
}

// ownSource returns the translation by which this node sends a route's packets of one family, and its
// address. That is invalid if the node does not send them.
func (s *State) ownSource(r Route, bits int) (Translation, netip.Addr) {
	i := slices.IndexFunc(s.Translations, func(t Translation) bool { return t.MAC == r.MAC })
	if !r.Own || i < 0 {
		return Translation{}, netip.Addr{}
	}
	return s.Translations[i], ofFamily(s.Translations[i].Addresses, bits)
}

func (s *State) movingAddresses() (out []netip.Addr) {
	for _, t := range s.Translations {
		if t.Moving {
			out = append(out, t.Addresses...)
		}
	}
	return out
}

// groupsByPod indexes the groups.
func (s *State) groupsByPod() map[netip.Addr]Group {
	byPod := map[netip.Addr]Group{}
	for _, g := range s.Groups {
		for _, pod := range g.Pods {
			byPod[pod] = g
		}
	}
	return byPod
}

// ofFamily returns the first address of a length; invalid: there is none.
func ofFamily(addresses []netip.Addr, bits int) netip.Addr {
	if i := slices.IndexFunc(addresses, func(a netip.Addr) bool { return a.BitLen() == bits }); i >= 0 {
		return addresses[i]
	}
	return netip.Addr{}
}

func (n Network) has(a netip.Addr) bool { return (a.Is4() && n.IPv4) || (a.Is6() && n.IPv6) }
