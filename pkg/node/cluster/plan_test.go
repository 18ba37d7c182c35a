package cluster

import (
	"net/netip"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/datapath/link"
	"github.com/weirnet/weir/pkg/datapath/route"
	"github.com/weirnet/weir/pkg/workload"
)

func row(name, addr, prefix string) *workload.Node {
	return &workload.Node{Name: name, Addresses: []netip.Addr{netip.MustParseAddr(addr)}, PodCIDRs: []netip.Prefix{netip.MustParsePrefix(prefix)}}
}

func TestThePathOfAPrefix(t *testing.T) {
	addr, prefix := netip.MustParseAddr, netip.MustParsePrefix
	eth0 := link.Device{Name: "eth0", Index: 2, Ethernet: true}
	s := Settings{MultiNode: true, DirectRoutes: true, Pools: []netip.Prefix{prefix("10.0.1.0/24")}}
	k := surroundings{
		addresses: []link.Address{{Device: eth0, Addr: addr("192.0.2.99"), Network: prefix("192.0.2.0/24")}, {Device: eth0, Addr: addr("192.0.2.1"), Network: prefix("192.0.2.0/24")}},
		defaults:  []route.Default{{Link: "eth1", Via: addr("172.31.1.1")}},
		ours:      map[netip.Prefix]route.Hop{prefix("10.0.2.0/25"): {Via: addr("192.0.2.3")}},
		others:    map[netip.Prefix]route.Hop{prefix("10.0.8.0/24"): {Via: addr("192.0.2.3")}},
	}
	own, other := row("a", "192.0.2.1", "10.0.1.0/24"), row("b", "198.51.100.2", "10.0.2.0/24")
	own.Local = true
	for _, tt := range []struct {
		what, addr, prefix string
		want               State
	}{
		{"a node on the link", "192.0.2.3", "10.0.3.0/24", Direct},
		{"a node behind a router", "198.51.100.3", "10.0.3.0/24", Routed},
		{"a node with an address of this one", "192.0.2.99", "10.0.3.0/24", Routed},
		{"a family that is off", "192.0.2.3", "fd00::/64", Off},
		{"the same route of another program", "192.0.2.3", "10.0.8.0/24", Routed},
		{"another route of another program", "192.0.2.4", "10.0.8.0/24", Unreachable},
		{"a part of an earlier node's prefix", "192.0.2.3", "10.0.2.128/25", Overlapping},
		{"a part that has its route already", "192.0.2.3", "10.0.2.0/25", Direct},
		{"this node's pool", "192.0.2.3", "10.0.0.0/8", Refused},
		{"this node's network", "192.0.2.3", "192.0.2.128/25", Refused},
		{"this node's router", "192.0.2.3", "172.31.0.0/16", Refused},
		{"another node's address", "192.0.2.3", "198.51.100.0/24", Refused},
	} {
		nodes := s.plan([]*workload.Node{own, other, row("c", tt.addr, tt.prefix)}, k)
		require.Equal(t, tt.want, nodes[2].Paths[0].State, tt.what)
		if tt.want == Direct {
			require.Equal(t, route.Hop{Via: addr(tt.addr), IfIndex: 2, Source: own.Addresses[0]}, nodes[2].Paths[0].hop, tt.what)
		}
		require.Equal(t, []string{"eth0", "eth1"}, k.uplinks(nodes, own.Addresses))
	}
	s.DirectRoutes = false
	nodes := s.plan([]*workload.Node{own, row("c", "192.0.2.3", "10.0.3.0/24")}, k)
	require.Equal(t, Routed, nodes[1].Paths[0].State)
	require.Empty(t, s.wrongPrefixes(nodes))
	require.Equal(t, "other nodes do not know this node's pool 10.0.1.0/24", s.wrongPrefixes(nodes[1:])[0].Text)
}

func TestAWrongNodeCannotTakeTheRouteOfAnother(t *testing.T) {
	addr, prefix := netip.MustParseAddr, netip.MustParsePrefix
	s := Settings{MultiNode: true, DirectRoutes: true, StrictSources: true, Pools: []netip.Prefix{prefix("10.0.1.0/24")}}
	victim := row("b", "192.0.2.2", "10.0.2.0/24")
	k := surroundings{
		addresses: []link.Address{{Device: link.Device{Name: "eth0", Index: 2, Ethernet: true}, Addr: addr("192.0.2.1"), Network: prefix("192.0.2.0/24")}},
		ours:      map[netip.Prefix]route.Hop{victim.PodCIDRs[0]: {Via: victim.Addresses[0]}},
	}
	thief := row("a", "192.0.2.66", "10.0.2.0/24")
	thief.Addresses = append(thief.Addresses, victim.Addresses...)
	for what, wrong := range map[string]*workload.Node{"an address in its prefix": row("a", "10.0.2.9", "10.0.3.0/24"), "its prefix and address": thief} {
		c := Cluster{cfg: s, kernel: k, nodes: s.plan([]*workload.Node{wrong, victim}, k)}
		require.Equal(t, Direct, c.nodes[1].Paths[0].State, what)
		require.Contains(t, c.rules().Guarded, victim.PodCIDRs[0], what)
	}
}

func TestASilentNodeLosesItsRouteToALiveOneAndStaysGuarded(t *testing.T) {
	addr, prefix := netip.MustParseAddr, netip.MustParsePrefix
	s := Settings{MultiNode: true, DirectRoutes: true, StrictSources: true, Pools: []netip.Prefix{prefix("10.0.1.0/24")}}
	dead := row("a", "192.0.2.2", "10.0.2.0/23")
	dead.Silent = true
	k := surroundings{
		addresses: []link.Address{{Device: link.Device{Name: "eth0", Index: 2, Ethernet: true}, Addr: addr("192.0.2.1"), Network: prefix("192.0.2.0/24")}},
		ours:      map[netip.Prefix]route.Hop{dead.PodCIDRs[0]: {Via: dead.Addresses[0]}},
	}
	require.Equal(t, Direct, s.plan([]*workload.Node{dead}, k)[0].Paths[0].State, "without a rival it keeps its route")
	nodes := s.plan([]*workload.Node{dead, row("b", "192.0.2.3", "10.0.3.0/24")}, k)
	require.Equal(t, []State{Overlapping, Direct}, []State{nodes[0].Paths[0].State, nodes[1].Paths[0].State})

	dead.Addresses = nil
	c := Cluster{cfg: s, kernel: k, nodes: s.plan([]*workload.Node{dead}, k)}
	require.Contains(t, c.rules().Guarded, dead.PodCIDRs[0])
}
