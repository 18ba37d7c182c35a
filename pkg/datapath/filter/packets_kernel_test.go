package filter

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/testutils"
)

// host is a neighbour of the test's namespace, which is the node.
type host struct {
	netns *testutils.Netns
	addrs []netip.Addr // IPv4 and IPv6
}

// connect makes a host behind a link. The node has the first address of each prefix, and the host the second.
func connect(t *testing.T, link string, prefixes ...string) host {
	h := host{netns: testutils.NewNetns(t)}
	there := "nsenter --net=" + h.netns.Path() + " ip"
	sh(t, fmt.Sprintf("ip link add %s up type veth peer name eth0 netns %s; %s link set eth0 up", link, h.netns.Path(), there))
	t.Cleanup(func() {
		assert.NoError(t, exec.CommandContext(context.Background(), "ip", "link", "delete", link).Run())
	})

	for _, text := range prefixes {
		p := netip.MustParsePrefix(text)
		node := p.Addr().Next()
		h.addrs = append(h.addrs, node.Next())
		sh(t, fmt.Sprintf("ip address add %s/%d dev %s nodad; %s address add %s/%[2]d dev eth0 nodad; %[4]s route add default via %[1]s",
			node, p.Bits(), link, there, node.Next()))
	}
	return h
}

// passes reports whether a datagram to an address arrives at a port of the server, and whether its answer comes back.
func passes(t *testing.T, client, server host, to netip.AddrPort, wait time.Duration) bool {
	var listener net.PacketConn
	var conn net.Conn
	var err error
	server.netns.Do(t, func() { listener, err = net.ListenPacket("udp", fmt.Sprint(":", to.Port())) })
	require.NoError(t, err)
	defer func() { assert.NoError(t, listener.Close()) }()
	client.netns.Do(t, func() { conn, err = net.Dial("udp", to.String()) })
	require.NoError(t, err)
	defer func() { assert.NoError(t, conn.Close()) }()

	require.NoError(t, listener.SetDeadline(time.Now().Add(wait)))
	require.NoError(t, conn.SetDeadline(time.Now().Add(wait)))
	buffer := []byte("x")
	_, err = conn.Write(buffer)
	require.NoError(t, err)
	_, from, err := listener.ReadFrom(buffer)
	if err != nil {
		return false
	}

	_, err = listener.WriteTo(buffer, from)
	require.NoError(t, err)
	_, err = conn.Read(buffer)
	return err == nil
}

// translations has a Service as kube-proxy's mode nftables makes it, and a port that somebody else forwards.
const translations = `nft 'table inet nat { chain c { type nat hook prerouting priority -100
	udp dport 30080 meta mark set meta mark | 0x4000
	udp dport { 30080, 2222 } dnat ip to 10.245.0.2
	udp dport { 30080, 2222 } dnat ip6 to fd00:245::2; }; }'`

// firewalld returns a table of that program. The link "wan" has the zone external, which refuses port 25, as does the default zone.
// The zone block has the addresses behind the link "banned".
func firewalld(zoneEnd, dispatch string) string {
	var zones string
	for _, zone := range []string{"public", "external"} {
		zones += strings.ReplaceAll(`chain filter_FWD_ZONE_deny { udp dport 25 drop; }; chain filter_FWD_ZONE_allow { }
			chain filter_FWD_ZONE { jump filter_FWD_ZONE_deny; jump filter_FWD_ZONE_allow; `+zoneEnd+" }\n", "ZONE", zone)
	}

	return `nft 'table inet firewalld { ` + zones + `chain filter_FWD_block_allow { }; chain filter_FWD_block { jump filter_FWD_block_allow; reject; }
		chain filter_FORWARD_ZONES { ip saddr 198.51.100.0/24 goto filter_FWD_block; ip6 saddr 2001:db8:1::/64 goto filter_FWD_block; ` + dispatch + `; }
		chain filter_FORWARD { type filter hook forward priority 10
			ct state { established, related } accept; iifname "lo" accept; ct state invalid drop; jump filter_FORWARD_ZONES; reject; }; }'`
}

func TestOnlyPodsAndServicesPassADefaultAndWrittenRulesHold(t *testing.T) {
	const iptables = `for tool in iptables ip6tables; do
		$tool-BACKEND -P FORWARD DROP; $tool-BACKEND -A FORWARD -p udp --dport 25 -j DROP; $tool-BACKEND -A FORWARD -i banned -j DROP; done`
	firewalls := map[string]string{
		"iptables-nft":    strings.ReplaceAll(iptables, "BACKEND", "nft"),
		"iptables-legacy": strings.ReplaceAll(iptables, "BACKEND", "legacy"),
		"nftables":        "nft 'table inet fw { chain c { type filter hook forward priority 0; udp dport 25 drop; iifname banned drop; reject; }; }'",
		"firewalld 1":     firewalld("reject;", `iifname "wan" goto filter_FWD_external; goto filter_FWD_public`),
		"firewalld 2": firewalld("", `iifname "wan" jump filter_FWD_external; iifname "wan" reject
			oifname "wan" jump filter_FWD_public; oifname "wan" reject; jump filter_FWD_public; reject`),
	}

	for name, firewall := range firewalls {
		t.Run(name, func(t *testing.T) {
			testutils.Kernel(t, testutils.Tool("nft"), testutils.Tool("iptables-legacy"))
			sh(t, "sysctl net.ipv4.ip_forward=1 net.ipv6.conf.all.forwarding=1 net.ipv6.conf.default.accept_dad=0")
			pod := connect(t, "lxc1", v4.String(), v6.String())
			remotePod := connect(t, "weir_vxlan", "10.245.0.0/24", "fd00:245::/64")
			outside := connect(t, "wan", "192.0.2.0/24", "2001:db8::/64")
			banned := connect(t, "banned", "198.51.100.0/24", "2001:db8:1::/64")

			sh(t, translations)
			sh(t, firewall)
			keep(t, look(t).With(TranslatedByKubeProxy))
			require.Empty(t, look(t).With(TranslatedByKubeProxy).Lacking())

			for i, node := range []netip.Addr{outside.addrs[0].Prev(), outside.addrs[1].Prev()} {
				for _, c := range []struct {
					name           string
					client, server host
					to             netip.Addr
					port           uint16
					passes         bool
				}{
					{"a pod calls the outside", pod, outside, outside.addrs[i], 53, true},
					{"another node's pod calls a pod", remotePod, pod, pod.addrs[i], 53, true},
					{"the outside calls a pod", outside, pod, pod.addrs[i], 53, true},
					{"a node port has a remote backend", outside, remotePod, node, 30080, true},
					{"the administrator's rule for a port", pod, outside, outside.addrs[i], 25, false},
					{"the administrator's rule for a client", banned, pod, pod.addrs[i], 53, false},
					{"the node is used as a router", outside, remotePod, remotePod.addrs[i], 53, false},
					{"another program's translation", outside, remotePod, node, 2222, false},
				} {
					wait := 50 * time.Millisecond
					if c.passes {
						wait = 10 * time.Second
					}
					assert.Equal(t, c.passes, passes(t, c.client, c.server, netip.AddrPortFrom(c.to, c.port), wait), "%s: %s", c.name, c.to)
				}
			}

			require.NoError(t, Withdraw(t.Context(), look(t)))
			require.NotContains(t, sh(t, "nft list ruleset; iptables-legacy -S; ip6tables-legacy -S"), comment)
		})
	}
}
