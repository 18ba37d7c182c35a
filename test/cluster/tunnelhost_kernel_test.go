package cluster

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/cli/lab"
	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/test/box"
)

// Both nodes filter reverse paths strictly: IPv4 by rp_filter, and IPv6 as firewalld does.
// n1 leads its port 30002 to pod a, at each of its addresses.
func (p tunnelPair) nodesReachHostPorts(t *testing.T) {
	const fibRule = "nft 'table ip6 strict { chain pre { type filter hook prerouting priority 10; meta l4proto { tcp, udp } fib saddr . mark . iif oif missing drop; }; }'"
	p.n1.Write("holder.yaml", strings.Replace(hostPortHolder, "n2", "n1", 1))
	p.n2.Eventually("n2 knows the host port", func() bool { return strings.Contains(box.Sh(t, p.n2.Node(), "nft list table inet weir"), "30002") })
	box.Sh(t, p.n1.Node(), "%s", fibRule)
	box.Sh(t, p.n2.Node(), "%s", fibRule)

	for i, a := range p.a.Addresses {
		virtual := netip.MustParsePrefix([]string{"198.19.0.200/24", "fd00:198:19::200/64"}[i])
		box.Sh(t, p.n1.Node(), "ip addr add %s dev eth0 %s", virtual, []string{"", "nodad preferred_lft 0"}[i])
		box.Sh(t, p.n1.Node(), "nft 'table inet ports { chain pre { type nat hook prerouting priority -100; tcp dport 30002 dnat %s to %s; udp dport 30002 dnat %[1]s to %[3]s; }; }'",
			[]string{"ip", "ip6"}[i], netip.AddrPortFrom(a, 80), netip.AddrPortFrom(a, 53))

		gateway := netip.PrefixFrom(a, []int{24, 64}[i]).Masked().Addr().Next()
		for _, port := range []lab.Port{tcp80, udp53} {
			port.Port = 30002
			for _, to := range []netip.Addr{p.nodes[0].Uplink[i], virtual.Addr(), gateway} {
				require.NoError(t, p.n2.Try(p.n2.Node(), netip.Addr{}, to, port), "n2 calls %s %v", to, port)
				require.NoError(t, p.n2.Try(p.b.Netns, p.b.Addresses[i], to, port), "b calls %s %v", to, port)
			}
		}
		box.Sh(t, p.n1.Node(), "ip addr del %s dev eth0", virtual)
	}

	require.Equal(t, "1", strings.TrimSpace(box.Sh(t, p.n1.Node(), "sysctl -n net.ipv4.conf.all.rp_filter")))
	require.Equal(t, "0", strings.TrimSpace(box.Sh(t, p.n1.Node(), "sysctl -n net.ipv4.conf.eth0.rp_filter")))
	box.Sh(t, p.n1.Node(), "nft delete table inet ports; nft delete table ip6 strict")
	box.Sh(t, p.n2.Node(), "nft delete table ip6 strict")
}

// The firewall is like that of ufw, and appears while the agent runs.
func (p tunnelPair) inputPolicyDrops(t *testing.T) {
	box.Sh(t, p.n2.Node(), "nft 'table inet ufw { chain in { type filter hook input priority 0; policy drop; ct state established accept; meta l4proto icmpv6 accept; }; }'")
	p.awaitTraffic(p.a, p.b)
	require.Contains(t, box.Sh(t, p.n2.Node(), "nft list table inet ufw"), "udp dport 8472 accept")

	p.n2.Restart(t, "--accept-forward=false")
	p.n2.Eventually("the rule is gone", func() bool { return !strings.Contains(box.Sh(t, p.n2.Node(), "nft list table inet ufw"), "8472") })
	box.Sh(t, p.n2.Node(), "nft delete table inet ufw")
}

// The firewall is like that of firewalld, whose administrator then opens the port.
func (p tunnelPair) lockedInputDrops(t *testing.T) {
	const warning = "no packet has arrived through the tunnel"
	p.n2.Restart(t, "--accept-forward")
	asOwner := testutils.LockedTable(t, string(p.n2.Node()), "inet locked",
		"chain in { type filter hook input priority 0; policy drop; ct state established accept; meta l4proto icmpv6 accept; }")
	awaitWarning(t, p.n2, warning)
	require.Contains(t, warnings(t, p.n2), "another program owns its table")

	asOwner("add rule inet locked in udp dport 8472 accept")
	p.n2.Eventually("the warning is gone", func() bool {
		return p.n1.Try(p.a.Netns, p.a.Addresses[0], p.b.Addresses[0], udp53) == nil && !strings.Contains(warnings(t, p.n2), warning)
	})
}
