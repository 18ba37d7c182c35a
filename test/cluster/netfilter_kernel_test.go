package cluster

import (
	"fmt"
	"net"
	"net/netip"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/vishvananda/netlink"

	"github.com/weirnet/weir/cli/lab"
	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/test/box"
)

func TestPodsKeepTheirSourceBesideForeignMasquerading(t *testing.T) {
	for _, routing := range []string{"native", "vxlan"} {
		t.Run(routing, func(t *testing.T) {
			p := startPair(t, testutils.Kernel(t, tools...), "--routing="+routing, "--masquerade=nftables", "--host-routing=stack")
			for _, n := range p.Boxes {
				box.Sh(t, n.Node(), "nft 'table inet admin { chain c { type nat hook postrouting priority -100; oif != lo masquerade; }; }'")
			}

			p.n1.Write("policy.yaml", policyOf("b", "ingress: [{fromEntities: [all]}], ingressDeny: [{fromEndpoints: [{matchLabels: {pod: a}}], toPorts: [{ports: [{port: '80'}]}]}]"))
			p.InForce(1)
			for i, a := range p.a.Addresses {
				client, server := udp(t, p.a.Netns, a, 0), udp(t, p.b.Netns, p.b.Addresses[i], 0)
				send(t, client, server, "question")
				_, from := receive(t, server)
				require.Equal(t, client.LocalAddr().String(), from.String())

				require.NoError(t, p.n1.Try(p.a.Netns, a, p.b.Addresses[i], udp53))
				require.Error(t, p.n1.Try(p.a.Netns, a, p.b.Addresses[i], tcp80), "the denied pod passes")
				require.NoError(t, p.n1.Try(p.a.Netns, a, outside.Addresses[i], tcp80))
			}
		})
	}
}

func TestOnlyTheOuterPacketsOfTheTunnelAreNotTracked(t *testing.T) {
	const tunnelPort = 8472
	for i, underlay := range []string{"ipv4", "ipv6"} {
		t.Run(underlay, func(t *testing.T) {
			p := startPair(t, testutils.Kernel(t, tools...), "--routing=vxlan", "--tunnel-underlay="+underlay, "--masquerade=nftables")
			for _, port := range []lab.Port{tcp80, udp53} {
				require.NoError(t, p.n1.Try(p.a.Netns, p.a.Addresses[i], p.b.Addresses[i], port))
			}
			for _, n := range p.Boxes {
				require.Empty(t, trackedFlowsTo(t, n.Node(), i == 1, tunnelPort))
			}

			// The answer comes to the tunnel's port of the node.
			client, server := udp(t, p.a.Netns, p.a.Addresses[i], tunnelPort), udp(t, p.Record.Hosts[0].Netns, outside.Addresses[i], 7)
			send(t, client, server, "question")
			_, from := receive(t, server)
			require.Equal(t, netip.AddrPortFrom(lab.NodeSpecs(1)[0].Uplink[i], tunnelPort), from)
			_, err := server.WriteToUDPAddrPort([]byte("answer"), from)
			require.NoError(t, err)
			receive(t, client)
			require.Len(t, trackedFlowsTo(t, p.n1.Node(), i == 1, 7), 1)
		})
	}
}

func trackedFlowsTo(t *testing.T, node lab.Netns, isIPv6 bool, port uint16) (found []string) {
	family := netlink.InetFamily(netlink.FAMILY_V4)
	if isIPv6 {
		family = netlink.FAMILY_V6
	}

	require.NoError(t, node.Do(func() error {
		flows, err := netlink.ConntrackTableList(netlink.ConntrackTable, family)
		for _, f := range flows {
			if f.Forward.DstPort == port {
				found = append(found, fmt.Sprint(f))
			}
		}
		return err
	}))
	return found
}

// TCP and DNS get random ports, so half of their flows would fail if the class of the port could change.
func TestMasqueradedFlowsPassAFirewallWithoutState(t *testing.T) {
	p := startPair(t, testutils.Kernel(t, tools...), "--masquerade=nftables")
	box.Sh(t, p.Node(), "nft 'table inet edge { chain c { type filter hook forward priority 0; th sport { 53, 80 } th dport < 32768 drop; }; }'")

	for i, a := range p.a.Addresses {
		for range 20 {
			require.NoError(t, p.a.Netns.Do(func() error {
				conn, err := net.DialTimeout("tcp", netip.AddrPortFrom(outside.Addresses[i], tcp80.Port).String(), patience)
				if err != nil {
					return err
				}
				return conn.Close()
			}))

			client := udp(t, p.a.Netns, a, 0)
			_, err := client.WriteToUDPAddrPort([]byte("question"), netip.AddrPortFrom(outside.Addresses[i], udp53.Port))
			require.NoError(t, err)
			receive(t, client)
		}
	}
}
