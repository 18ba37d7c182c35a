package cluster

import (
	"fmt"
	"net/netip"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/vishvananda/netlink"

	"github.com/weirnet/weir/api/v1/gen"
	"github.com/weirnet/weir/cli/lab"
	"github.com/weirnet/weir/pkg/bpf"
	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/maps/nodemap"
	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/test/box"
)

// routes returns Weir's routes on a node as "PREFIX via ADDRESS", sorted. The address of a route into
// the tunnel is that of the node which has the prefix in the tunnel's map.
func routes(t *testing.T, b *box.Box) (all []string) {
	t.Helper()
	peers, err := tunnelsOf(b)
	require.NoError(t, err)
	for _, route := range regexp.MustCompile(`(\S+) via (\S+)( dev weir_vxlan)?`).FindAllStringSubmatch(box.Sh(t, b.Node(), "ip route show proto 87; ip -6 route show proto 87"), -1) {
		if isAddressOfForwardedClients(b, route[1]) {
			continue
		}
		if p, _ := netip.ParsePrefix(route[1]); route[3] != "" {
			route[2] = map[bool]netip.Addr{true: peers[p].IPv4, false: peers[p].IPv6}[p.Addr().Is4()].String()
			delete(peers, p)
		}
		all = append(all, route[1]+" via "+route[2])
	}
	for p := range peers { // only the addresses of these nodes may be left
		if !slices.ContainsFunc(all, func(route string) bool { return strings.HasSuffix(route, " via "+p.Addr().String()) }) {
			all = append(all, fmt.Sprint(p, " is only in the tunnel's map"))
		}
	}
	return slices.Sorted(slices.Values(all))
}

// isAddressOfForwardedClients reports whether an address is the one that a node routes only so that Linux sends it ICMP errors.
func isAddressOfForwardedClients(b *box.Box, addr string) bool {
	return slices.ContainsFunc(lab.NodeSpecs(4), func(n lab.NodeSpec) bool {
		return n.Name == b.Record.NodeName && n.Pools[1].Addr().String() == addr
	})
}

func tunnelsOf(n *box.Box) (map[netip.Prefix]nodemap.Peer, error) {
	m, err := nodemap.OpenTunnels(bpf.Root{Path: n.Record.BPFRoot})
	if err != nil {
		return nil, err
	}
	defer m.Close()
	return m.Dump()
}

// awaitRoutes waits until a node has exactly the routes to these nodes.
func awaitRoutes(t *testing.T, b *box.Box, to ...lab.NodeSpec) {
	t.Helper()
	var want []string
	for _, n := range to {
		for i, pool := range n.Pools {
			want = append(want, fmt.Sprintf("%s via %s", pool, n.Uplink[i]))
		}
	}
	slices.Sort(want)
	b.Eventually(fmt.Sprintf("the routes are %q", want), func() bool { return slices.Equal(want, routes(t, b)) })
}

// identityOf returns the identity of an address on a node; 0: the ipcache has no entry.
func identityOf(t *testing.T, b *box.Box, a netip.Addr) identity.NumericIdentity {
	t.Helper()
	entries, err := b.Agent.IPs(t.Context(), gen.ListIPsParams{})
	require.NoError(t, err)
	var id uint32
	bits := -1
	for _, e := range entries {
		if p := netip.MustParsePrefix(e.Prefix); p.Contains(a) && p.Bits() > bits {
			id, bits = e.Identity, p.Bits()
		}
	}
	return identity.NumericIdentity(id)
}

func awaitIdentity(t *testing.T, b *box.Box, want identity.NumericIdentity, addrs ...netip.Addr) {
	t.Helper()
	for _, a := range addrs {
		b.Eventually(fmt.Sprintf("%s is %s", a, want), func() bool { return identityOf(t, b, a) == want })
	}
}

// A prefix moves to another node, whichever of the two changes comes first.
func TestT1APrefixMovesToAnotherNode(t *testing.T) {
	p := startPair(t, testutils.Kernel(t, tools...), "--node-check=1h") // a change must not wait for the regular check
	all := lab.NodeSpecs(4)
	n1, n2, first, second := all[0], all[1], all[3], all[2]
	second.Pools = first.Pools
	owner := func(n lab.NodeSpec) {
		t.Helper()
		awaitRoutes(t, p.n1, n2, n)
		for _, pool := range n.Pools { // beside kube-proxy, the first two addresses are no pod's
			awaitIdentity(t, p.n1, identity.ReservedUnknownPod, pool.Addr().Next().Next())
		}
	}
	updates := make(chan netlink.RouteUpdate, 1024)
	require.NoError(t, p.n1.Node().Do(func() error { return netlink.RouteSubscribe(updates, t.Context().Done()) }))
	p.setNodes(t, n1, n2, first)
	owner(first)

	p.setNodes(t, n1, n2, first, second) // the new node comes first
	awaitWarning(t, p.n1, "the pod prefix 10.77.4.0/24 of node n3 gets no route: it overlaps with 10.77.4.0/24 of node n4")
	owner(first)
	p.setNodes(t, n1, n2, second)
	owner(second)

	p.setNodes(t, n1, n2, first) // both changes at once
	owner(first)

	require.NoError(t, p.n1.KillAgent()) // both while the agent is away
	p.setNodes(t, n1, n2, second)
	p.n1.Restart(t)
	owner(second)
	owners := map[bool]int{false: 4, true: 1}[strings.Contains(box.Sh(t, p.n1.Node(), "ip link"), "weir_vxlan")] // in the tunnel, only the map changes
	for writes := 0; writes < 2*owners || len(updates) > 0; {
		select {
		case u := <-updates:
			if u.Gw != nil && u.Table == syscall.RT_TABLE_MAIN { // the tunnel's own table has the addresses of nodes
				require.EqualValues(t, syscall.RTM_NEWROUTE, u.Type, "%s was deleted on the way", u.Route)
				writes++
			}
		case <-time.After(patience):
			t.Fatalf("only %d routes were written", writes)
		}
	}

	p.setNodes(t, n1, n2) // the former node goes first
	awaitRoutes(t, p.n1, n2)
	awaitIdentity(t, p.n1, 0, first.Pools[0].Addr())
	p.setNodes(t, n1, n2, first)
	owner(first)
}

// A node gets other addresses, or goes, also while another node's agent is stopped.
func TestT14ANodeChangesItsAddressOrGoes(t *testing.T) {
	p := startPair(t, testutils.Kernel(t, tools...))
	all := lab.NodeSpecs(4)
	n1, n2 := all[0], all[1]
	for i, stopped := range []bool{false, true} {
		if stopped {
			require.NoError(t, p.n1.StopAgent())
		}
		former := n2.Uplink
		n2.Uplink = all[2+i].Uplink
		box.Sh(t, p.n2.Node(), "ip addr flush dev %s scope global; ip addr add %s/24 dev %[1]s; ip addr add %[3]s/64 dev %[1]s nodad", lab.Uplink, n2.Uplink[0], n2.Uplink[1])
		p.setNodes(t, n1, n2)
		if stopped {
			p.n1.Restart(t)
		}
		awaitRoutes(t, p.n1, n2)
		awaitIdentity(t, p.n1, identity.ReservedRemoteNode, n2.Uplink...)
		awaitIdentity(t, p.n1, 0, former...)
		p.awaitTraffic(p.a, p.b)
	}
	require.NoError(t, p.n1.StopAgent())
	p.setNodes(t, n1)
	p.n1.Restart(t)
	awaitRoutes(t, p.n1)
	awaitIdentity(t, p.n1, 0, append(n2.Uplink, n2.Pools[0].Addr(), n2.Pools[1].Addr())...)
	p.n1.Eventually("the table has forgotten n2", func() bool { return !strings.Contains(box.Sh(t, p.n1.Node(), "nft list table inet weir"), "10.77.2.") })
}

func TestRoutesAreKeptReportedAndCleanedUp(t *testing.T) {
	p := startPair(t, testutils.Kernel(t, tools...))
	all := lab.NodeSpecs(4)
	require.NoError(t, p.Cut(t.Context(), "n1", "n2"))
	box.Sh(t, p.n1.Node(), "ip neigh flush dev %s", lab.Uplink) // or the kernel would take up to a minute to notice
	awaitWarning(t, p.n1, "the pods of 1 of 2 nodes are unreachable: n2 (10.77.2.0/24: 198.19.0.2 does not answer on device eth0)")
	awaitRoutes(t, p.n1, all[1])
	require.NoError(t, p.Heal(t.Context()))
	p.n1.Eventually("no warning is left", func() bool { return warnings(t, p.n1) == "" })

	box.Sh(t, p.n1.Node(), "ip route del %s; ip route replace %s via fd00:198:19::9 proto 87", all[1].Pools[0], all[1].Pools[1])
	awaitRoutes(t, p.n1, all[1])
	awaitWarning(t, p.n1, "a route to the pods of another node was removed or changed")

	const foreign = "10.77.4.0/24 via 198.19.0.254"
	box.Sh(t, p.n1.Node(), "ip route del default; ip route add "+foreign)
	all[2].Uplink, all[3].Pools = []netip.Addr{netip.MustParseAddr("192.0.2.3")}, all[3].Pools[:1]
	p.setNodes(t, all...)
	awaitWarning(t, p.n1, "n3 (10.77.3.0/24: there is no route to the prefix")
	awaitWarning(t, p.n1, "n4 (10.77.4.0/24: another program has a route")
	require.Regexp(t, `fd00:77:3::/112 +routed +fd00:198:19::254`, weir(t, "--socket", p.n1.Socket(), "node", "list"))

	p.n1.Write(lab.NodesFile, "kind: [") // the last good version counts
	p.n1.Restart(t)
	require.Len(t, routes(t, p.n1), 2)

	require.NoError(t, p.n1.DelPod(t.Context(), p.a.Key()))
	require.NoError(t, p.n1.StopAgent())
	cleanup := p.n1.Record.Agent + " cleanup " + strings.Join(p.n1.Record.AgentArgs, " ")
	require.Regexp(t, "(?s)route to 10.77.2.0/24 via 198.19.0.2.*nftables table inet weir", box.Sh(t, p.n1.Node(), "%s --dry-run", cleanup))
	box.Sh(t, p.n1.Node(), "%s", cleanup)
	p.n2.Restart(t, "--routing=off")
	for _, n := range p.Boxes {
		require.Empty(t, routes(t, n))
		require.Empty(t, box.Sh(t, n.Node(), "nft list tables"))
	}
	require.Contains(t, box.Sh(t, p.n1.Node(), "ip route"), foreign)
}

func TestALostNodeObjectOpensAndCutsNothing(t *testing.T) {
	p := startPair(t, testutils.Kernel(t, tools...))
	all := lab.NodeSpecs(2)
	require.NoError(t, p.n1.StopAgent())
	p.n1.Write(lab.NodesFile, "kind: [")
	box.Sh(t, p.n1.Node(), "rm $(grep -rl podCIDRs %s/data/sources)", p.n1.Dir())
	p.n1.Restart(t)
	require.Contains(t, weir(t, "--socket", p.n1.Socket(), "node", "list"), "lost-"+all[1].Uplink[0].String())
	awaitRoutes(t, p.n1, all[1])
	awaitIdentity(t, p.n1, identity.ReservedUnknownPod, all[1].Pools[0].Addr(), all[1].Pools[1].Addr())
	require.Contains(t, box.Sh(t, p.n1.Node(), "nft list table inet weir"), "10.77.2.")
	p.awaitTraffic(p.a, p.b)

	p.setNodes(t, all[0])
	awaitRoutes(t, p.n1)
}
