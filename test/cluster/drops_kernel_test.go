package cluster

import (
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/cli/lab"
	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/pkg/testutils/testmode"
	"github.com/weirnet/weir/test/box"
)

// n1 drops traffic of the cluster for three reasons. n2 gets only noise in the same time.
func TestStatusReportsLastingDropsButNoNoise(t *testing.T) {
	const tunnelPort = 8472
	p := startPair(t, testutils.Kernel(t, tools...), "--routing=vxlan", "--tunnel-port=8472")
	second, routed, n2 := netip.MustParseAddr("192.0.2.77"), netip.MustParseAddr("192.0.2.78"), lab.NodeSpecs(2)[1].Uplink[0]
	box.Sh(t, p.a.Netns, "ip addr add %s/32 dev eth0", second)
	box.Sh(t, p.n2.Node(), "ip addr add %s/32 dev lo", routed)
	sender := func(ns lab.Netns, from, to netip.Addr, port uint16) func() {
		c := udp(t, ns, from, 0)
		vxlan := append([]byte{8}, make([]byte, 63)...)
		return func() { _, _ = c.WriteToUDPAddrPort(vxlan, netip.AddrPortFrom(to, port)) } // a drop on the own node is an error
	}
	senders := []func(){
		sender(p.a.Netns, second, p.b.Addresses[0], 53),
		sender(p.n2.Node(), routed, p.a.Addresses[0], 53),
		sender(p.n1.Node(), netip.IPv4Unspecified(), n2, tunnelPort),

		sender(p.b.Netns, p.b.Addresses[0], netip.MustParseAddr("224.0.0.251"), 5353),
		sender(p.b.Netns, netip.IPv6Unspecified(), netip.MustParseAddr("ff02::fb"), 5353),
		sender(p.Record.Hosts[0].Netns, outside.Addresses[0], n2, tunnelPort),
	}
	defer func() { t.Log(weir(t, "--socket", p.n1.Socket(), "status")) }()
	p.n1.Eventually("n1 reports all three", func() bool {
		for _, send := range senders {
			send()
		}
		time.Sleep(500 * time.Millisecond)
		return strings.Count(warnings(t, p.n1), "keeps dropping") == 3
	})
	for _, want := range []string{`invalid-source.*UDP 192\.0\.2\.77`, `tunnel-source.*192\.0\.2\.78.*t/a`, "forged tunnel packet"} {
		require.Regexp(t, want, warnings(t, p.n1))
	}
	require.NotContains(t, warnings(t, p.n2), "keeps dropping")
	if testmode.Long() {
		time.Sleep(time.Minute)
		p.n1.Eventually("the warnings end", func() bool { return !strings.Contains(warnings(t, p.n1), "keeps dropping") })
	}
}
