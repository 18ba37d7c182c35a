package cluster

import (
	"net/netip"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/datapath/link"
	"github.com/weirnet/weir/pkg/datapath/route"
	"github.com/weirnet/weir/pkg/maps/nodemap"
	"github.com/weirnet/weir/pkg/workload"
)

func addrs(texts ...string) (out []netip.Addr) {
	for _, text := range texts {
		out = append(out, netip.MustParseAddr(text))
	}
	return out
}

func TestTheOuterAddressesOfATunnel(t *testing.T) {
	both, other := addrs("192.0.2.1", "2001:db8::1"), addrs("2001:db8::2", "198.51.100.2", "198.51.100.99")
	for _, tt := range []struct {
		what          string
		ipv6          bool
		local, remote []netip.Addr
		want          string // the outer destination, or a part of the problem
		overhead      int
	}{
		{"IPv4 comes first", false, both, other, "198.51.100.2", 50},
		{"the setting reverses that", true, both, other, "2001:db8::2", 70},
		{"the other node has only IPv6", false, both, other[:1], "2001:db8::2", 70},
		{"this node has only IPv4", true, both[:1], other, "198.51.100.2", 50},
		{"they share no family", false, both[1:], other[1:], "no address of the same family", 70},
		{"this node has no address", false, nil, other, "no device of this node", 50},
		{"the other node's address is in its pod prefix", false, both, addrs("10.0.2.1"), "the node's end of the tunnel", 50},
		{"the other node has this node's address", false, both, both[:1], "an address of this node", 50},
	} {
		s := Settings{MultiNode: true, Tunnel: TunnelSettings{On: true, IPv6: tt.ipv6}, Pools: []netip.Prefix{netip.MustParsePrefix("10.0.1.0/24")}}
		b := row("b", "192.0.2.2", "10.0.2.0/24")
		b.Addresses = tt.remote
		nodes := s.plan([]*workload.Node{b}, surroundings{local: tt.local})
		p := nodes[0].Paths[0]
		require.Contains(t, p.Via.String()+p.Problem, tt.want, tt.what)
		require.Equal(t, p.Problem == "", p.State == Tunnelled, tt.what)
		require.Equal(t, p.Problem == "", len(tunnelPeers(nodes)) > 0, tt.what)
		require.Equal(t, tt.overhead, s.Tunnel.overhead(nodes, tt.local), tt.what)
	}
}

func TestTheTunnelOutlivesItsNodeObjectsAndAThief(t *testing.T) {
	s := Settings{MultiNode: true, Tunnel: TunnelSettings{On: true}, Pools: []netip.Prefix{netip.MustParsePrefix("10.0.1.0/24")}}
	victim, local := row("b", "198.51.100.2", "10.0.2.0/24"), addrs("192.0.2.1")
	prefix, peer := victim.PodCIDRs[0], nodemap.Peer{IPv4: victim.Addresses[0], Local: local[0]}
	k := surroundings{
		addresses: []link.Address{{Addr: local[0], Network: netip.MustParsePrefix("192.0.2.0/24")}},
		ours:      map[netip.Prefix]route.Hop{prefix: {Via: link.Gateway4(), Source: local[0]}},
		peers:     map[netip.Prefix]nodemap.Peer{prefix: peer, netip.PrefixFrom(peer.IPv4, 32): peer},
	}
	lost := k.lostNodes(nil)
	k.local = k.ends(ownAddresses(lost))
	require.Equal(t, k.peers, tunnelPeers(s.plan(lost, k)))
	require.Equal(t, k.peers, tunnelPeers(s.plan([]*workload.Node{row("a", "198.51.100.66", "10.0.2.0/24"), victim}, k)))
}
