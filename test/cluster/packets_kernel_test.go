package cluster

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/vishvananda/netlink"

	"github.com/weirnet/weir/cli/lab"
	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/pkg/testutils/testmode"
	"github.com/weirnet/weir/test/box"
)

func TestICMPFragmentsAndMTUAcrossNodes(t *testing.T) {
	p := startPair(t, testutils.Kernel(t, tools...))
	const pings = "icmps: [{fields: [{type: 8}, {type: 128, family: IPv6}]}]"
	const ports = `toPorts: [{ports: [{port: "7000", endPort: 7001, protocol: UDP}]}]`
	p.n1.Write("policy.yaml", policyOf("a", "ingress: [{}]")+policyOf("b", "egress: [{}], ingress: [{fromEndpoints: [{}], "+pings+"}, {fromEndpoints: [{}], "+ports+"}]"))
	p.InForce(2)
	check := func() {
		big := strings.Repeat("fragment", 1000)
		for i, b := range p.b.Addresses {
			box.Sh(t, p.a.Netns, "ping -c1 -W10 %s; ping -c1 -W10 -s5000 %[1]s", b)
			box.Sh(t, p.b.Netns, "! ping -c1 -W0.1 %s", p.a.Addresses[i])
			require.Contains(t, box.Sh(t, p.a.Netns, "! ping -n -c1 -W10 -t2 %s", b), "exceeded", "an error from the other node")

			client, open, shut := udp(t, p.a.Netns, p.a.Addresses[i], 0), udp(t, p.b.Netns, b, 7000), udp(t, p.b.Netns, b, 7002)
			send(t, client, shut, big)
			for _, ends := range [][2]*net.UDPConn{{client, open}, {open, client}} {
				send(t, ends[0], ends[1], big)
				got, _ := receive(t, ends[1])
				require.Equal(t, big, got)
			}
			requireSilence(t, shut)
			require.NoError(t, errors.Join(open.Close(), shut.Close()))
			require.ErrorIs(t, p.n1.Try(p.a.Netns, p.a.Addresses[i], b, lab.Port{Proto: udp53.Proto, Port: 7001}), syscall.ECONNREFUSED, "an error from the other pod")
		}
	}
	check()
	p.n2.Restart(t, "--masquerade=nftables") // connection tracking reassembles and cuts again
	check()

	// A running pod learns a smaller MTU by ICMP; a new pod gets it from the start.
	box.Sh(t, p.n1.Node(), "ip link set %s mtu 1400", lab.Uplink)
	for _, b := range p.b.Addresses {
		require.Regexp(t, "mtu ?= ?1400", box.Sh(t, p.a.Netns, "! ping -n -c1 -W10 -Mdo -s1420 %s", b))
	}
	p.n1.Eventually("the CNI configuration has the new MTU", func() bool {
		text, err := p.n1.PluginConfig()
		return err == nil && strings.Contains(string(text), `"mtu":1400`)
	})
	p.n1.Write("c.yaml", box.PodYAML("t", "c", "", ""))
	p.n1.Settle()
	require.Contains(t, box.Sh(t, p.n1.Add(lab.Pod{Namespace: "t", Name: "c"}).Netns, "ip link show eth0"), "mtu 1400")
	require.Empty(t, warnings(t, p.n1))
}

// A machine on the nodes' link sends to pod a with the address of pod b.
func TestForgedPodSourcesAreDropped(t *testing.T) {
	p := startPair(t, testutils.Kernel(t, tools...))
	p.n1.Write("policy.yaml", policyOf("a", "ingress: [{fromEndpoints: [{matchLabels: {pod: b}}]}]"))
	p.InForce(1)
	forger := p.Node()
	box.Sh(t, forger, "ip addr add %s dev lo; ip addr add %s dev lo nodad", p.b.Addresses[0], p.b.Addresses[1])
	forge := func(via int, check func(*testing.T, *net.UDPConn)) {
		t.Helper()
		for i, a := range p.a.Addresses {
			box.Sh(t, forger, "ip route replace %s via %s; ping -c1 -W10 %[2]s", a, lab.NodeSpecs(2)[via].Uplink[i])
			client, server := udp(t, forger, p.b.Addresses[i], 0), udp(t, p.a.Netns, a, 0)
			send(t, client, server, "forged")
			send(t, client, server, strings.Repeat("forged", 1000))
			check(t, server)
		}
	}
	forge(0, requireSilence)
	forge(1, requireSilence) // n2 would forward it with the right MAC
	for _, n := range p.Boxes {
		require.NotContains(t, box.Sh(t, n.Node(), "nft list chain inet weir sources"), "packets 0 ")
	}

	box.Sh(t, p.n1.Node(), "nft flush ruleset")
	awaitWarning(t, p.n1, "the nftables table inet weir was removed or changed")
	forge(0, requireSilence)

	box.Sh(t, p.n2.Node(), "sysctl net.ipv4.conf.%[1]s.arp_notify=1 net.ipv6.conf.%[1]s.ndisc_notify=1; ip link set %[1]s address 02:00:00:00:00:22", lab.Uplink)
	p.awaitTraffic(p.b, p.a)

	p.n1.Restart(t, "--strict-sources=false")
	require.Empty(t, box.Sh(t, p.n1.Node(), "nft list tables"))
	forge(0, func(t *testing.T, c *net.UDPConn) { receive(t, c) })
}

func TestMasqueradeOnlyToTheOutside(t *testing.T) {
	p := startPair(t, testutils.Kernel(t, tools...), "--masquerade=nftables", "--non-masquerade-cidrs=198.19.0.254/32,fd00:198:19::254/128")
	nodes, host := lab.NodeSpecs(2), p.Record.Hosts[0].Netns
	for i, a := range p.a.Addresses {
		client := udp(t, p.a.Netns, a, 65000)
		seenBy := func(ns lab.Netns, at netip.Addr) netip.AddrPort {
			server := udp(t, ns, at, 0)
			send(t, client, server, "question")
			_, from := receive(t, server)
			_, err := server.WriteToUDPAddrPort([]byte("answer"), from)
			require.NoError(t, err)
			receive(t, client)
			return from
		}
		own := netip.AddrPortFrom(a, 65000)
		require.Equal(t, own, seenBy(p.b.Netns, p.b.Addresses[i]))
		require.Equal(t, own, seenBy(p.n2.Node(), nodes[1].Uplink[i]))
		require.Equal(t, own, seenBy(p.Node(), netip.MustParseAddr([]string{"198.19.0.254", "fd00:198:19::254"}[i])))

		box.Sh(t, p.Node(), "ip route del %s", nodes[0].Pools[i]) // the outside knows no pods
		for range 100 {
			from := seenBy(host, outside.Addresses[i])
			require.Equal(t, nodes[0].Uplink[i], from.Addr())
			require.True(t, from.Port() >= 32768 && from.Port() <= 60999, from)
		}
		require.Equal(t, seenBy(host, outside.Addresses[i]), seenBy(host, outside.Addresses[i]), "two peers of one socket")

		for _, port := range []uint16{123, 549, 600, 1023, 1024, 41641, 60999} {
			client = udp(t, p.a.Netns, a, port)
			require.Equal(t, port, seenBy(host, outside.Addresses[i]).Port())
		}
		for _, port := range []uint16{550, 599} { // those of forwarded clients
			client = udp(t, p.a.Netns, a, port)
			from := seenBy(host, outside.Addresses[i])
			require.True(t, from.Port() >= 600 && from.Port() <= 1023, from)
		}

		require.NoError(t, p.n1.Try(p.a.Netns, a, outside.Addresses[i], tcp80))
		box.Sh(t, p.a.Netns, "ping -c1 -W10 -s3000 %s", outside.Addresses[i])
	}

	// A flow keeps its translation when the table is replaced.
	client, server := udp(t, p.a.Netns, p.a.Addresses[0], 0), udp(t, host, outside.Addresses[0], 0)
	send(t, client, server, "before")
	_, before := receive(t, server)
	p.n1.Restart(t, "--masquerade-persistent")
	send(t, client, server, "after")
	_, after := receive(t, server)
	require.Equal(t, before, after)
}

// Pods ask one resolver from the same ports at the same time, with two questions from each
// socket, as for A and AAAA records.
func TestMasqueradeLosesNoMoreLookupsThanABareRule(t *testing.T) {
	p := startPair(t, testutils.Kernel(t, tools...), "--masquerade=nftables")
	pods, objects := 4, ""
	if testmode.Long() {
		pods = 50
	}
	for i := range pods {
		objects += box.PodYAML("t", fmt.Sprint("p", i), "", "")
	}
	p.n1.Write("pods.yaml", objects)
	p.n1.Settle()
	var clients []*net.UDPConn
	for i := range pods {
		pod := p.n1.Add(lab.Pod{Namespace: "t", Name: fmt.Sprint("p", i)})
		box.Sh(t, pod.Netns, "ping -c1 -W10 %s", outside.Addresses[0])
		for port := range uint16(20) {
			clients = append(clients, udp(t, pod.Netns, pod.Addresses[0], 40000+port))
		}
	}
	box.Sh(t, p.Node(), "ip route del %s", lab.NodeSpecs(1)[0].Pools[0])
	lookups := func() int {
		resolver := udp(t, p.Node(), netip.MustParseAddr("198.19.0.254"), 53) // the outside host has a server on that port
		defer resolver.Close()
		require.NoError(t, p.n1.Node().Do(func() error { return netlink.ConntrackTableFlush(netlink.ConntrackTable) })) // so that each lookup is a new flow
		return lostAnswers(t, clients, resolver)
	}
	ours := lookups() + lookups()
	p.n1.Restart(t, "--masquerade=off")
	box.Sh(t, p.n1.Node(), "nft 'table ip bare { chain c { type nat hook postrouting priority 100; oif %s masquerade fully-random; }; }'", lab.Uplink)
	bare := lookups() + lookups()
	t.Logf("of %d answers, %d were lost, and %d with a bare rule", 4*len(clients), ours, bare)
	require.Less(t, bare, len(clients))
	require.LessOrEqual(t, ours, bare+1, "one more is allowed: two CPUs may draw the same port")
}

// lostAnswers sends two questions from each client to an echo server.
func lostAnswers(t *testing.T, clients []*net.UDPConn, server *net.UDPConn) int {
	raw, err := server.SyscallConn()
	require.NoError(t, err)
	require.NoError(t, raw.Control(func(fd uintptr) {
		err = syscall.SetsockoptInt(int(fd), syscall.SOL_SOCKET, syscall.SO_RCVBUFFORCE, 8<<20)
	}))
	require.NoError(t, err)
	go func() {
		for buf := make([]byte, 1); ; {
			_, from, err := server.ReadFrom(buf)
			if err != nil {
				return
			}
			server.WriteTo(buf, from)
		}
	}()
	var wg sync.WaitGroup
	var lost atomic.Int32
	for _, c := range clients {
		wg.Go(func() {
			c.SetReadDeadline(time.Now().Add(patience))
			for range 2 {
				c.WriteTo([]byte{0}, server.LocalAddr()) // a failure counts as a loss
			}
			for range 2 {
				if _, err := c.Read(make([]byte, 1)); err != nil {
					lost.Add(1)
				}
			}
		})
	}
	wg.Wait()
	return int(lost.Load())
}
