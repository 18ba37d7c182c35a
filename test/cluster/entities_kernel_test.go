package cluster

import (
	"net/netip"
	"testing"

	"github.com/weirnet/weir/cli/lab"
	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/test/box"
)

// A rule for nodes allows neither an outside host that poses as this node (G10) nor a pod of another node (G13).
func TestG10G13OnlyNodesCountAsNodes(t *testing.T) {
	p := startPair(t, testutils.Kernel(t, tools...))
	nodes, fabric := lab.NodeSpecs(2), p.Node()
	expect := func(passes bool, from lab.Netns, source, to netip.Addr) {
		t.Helper()
		server := udp(t, p.a.Netns, to, 0)
		if send(t, udp(t, from, source, 0), server, "x"); passes {
			receive(t, server)
		} else {
			requireSilence(t, server)
		}
	}
	// The flow label and the marks are those that mean "host" in comparable systems.
	own := netip.MustParseAddr("2001:db8:77::1")
	stranger := own.Next()
	box.Sh(t, p.n1.Node(), `ip addr add %s dev lo nodad
		nft 'table ip6 marks { chain c { type filter hook prerouting priority -300; meta l4proto udp meta mark set 0x10c00 ip6 flowlabel set 1; }; }'`, own)
	box.Sh(t, fabric, "ip addr add %s dev lo nodad; ip addr add %s dev lo nodad; ip route replace %s via %s", own, stranger, p.a.Addresses[1], nodes[0].Uplink[1])
	p.n1.Eventually("n1 knows its address", func() bool { return identityOf(t, p.n1, own) == identity.ReservedHost })

	for _, nodesOnly := range []bool{false, true} {
		entities := map[bool]string{false: "world, cluster", true: "host, remote-node"}[nodesOnly]
		p.n1.Write("policy.yaml", policyOf("a", "ingress: [{fromEntities: ["+entities+"]}]"))
		p.InForce(1)
		expect(!nodesOnly, fabric, stranger, p.a.Addresses[1])
		expect(!nodesOnly, fabric, own, p.a.Addresses[1])
		for i, to := range p.a.Addresses {
			expect(!nodesOnly, p.b.Netns, p.b.Addresses[i], to)
			expect(true, p.n1.Node(), nodes[0].Uplink[i], to)
			expect(true, p.n2.Node(), nodes[1].Uplink[i], to)
		}
	}
}
