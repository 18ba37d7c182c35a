package cluster

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/cilium/ebpf"
	"github.com/cilium/ebpf/asm"
	"github.com/cilium/ebpf/link"
	"github.com/gopacket/gopacket"
	"github.com/gopacket/gopacket/layers"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/vishvananda/netlink"

	"github.com/weirnet/weir/cli/lab"
	"github.com/weirnet/weir/pkg/bpf"
	"github.com/weirnet/weir/pkg/datapath/tunnel"
	"github.com/weirnet/weir/pkg/flow/drop"
	"github.com/weirnet/weir/pkg/maps/metricsmap"
	"github.com/weirnet/weir/pkg/maps/nodemap"
	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/pkg/testutils/testmode"
	"github.com/weirnet/weir/test/box"
	"github.com/weirnet/weir/test/kube/apiserver"
)

// tunnelPair is a pair whose network carries no packet with a pod's address between the nodes.
// Pod a admits only b and the nodes.
type tunnelPair struct {
	pair
	nodes []lab.NodeSpec
	outer int // the family of the outer header, as an index of addresses
}

func TestTunnel(t *testing.T) {
	for outer, underlay := range []string{"ipv4", "ipv6"} {
		t.Run(underlay, func(t *testing.T) {
			env := testutils.Kernel(t, append(slices.Clone(tools), testutils.Tool("ethtool"), testutils.Tool("nstat"), testutils.Tool("setpriv"))...)
			p := tunnelPair{startPair(t, env, "--routing=vxlan", "--tunnel-underlay="+underlay, "--masquerade=nftables", "--accept-forward", "--service-cidrs="+serviceRanges), lab.NodeSpecs(2), outer}
			p.n1.Write("policy.yaml", policyOf("a", "ingress: [{fromEndpoints: [{matchLabels: {pod: b}}]}, {fromEntities: [remote-node]}, {fromCIDR: [198.19.0.254/32, 'fd00:198:19::254/128']}]"))
			p.InForce(1)
			step := func(name string, run func(*testing.T)) {
				if !t.Run(name, run) {
					t.FailNow() // each step builds on the last
				}
			}
			p.allEndsMeet(t)
			step("nodes reach host ports behind strict filters", p.nodesReachHostPorts)
			step("a node reaches pods from a floating address", p.floatingAddressReachesPods)
			step("T18 the node makes no fragments", p.noFragmentsAreMade)
			step("forged packets are dropped", p.forgedPacketsAreDropped)
			step("a firewall's default lets the tunnel in", p.inputPolicyDrops)
			step("a locked firewall is reported until it lets the tunnel in", p.lockedInputDrops)
			step("checksums are right", p.checksumsAreRight)
			if outer == 0 {
				step("the outer header follows the node", p.outerHeaderFollowsTheNode)
				step("segments skip the device", p.segmentsSkipTheDevice)
				step("the outer IDs differ", p.outerIDsDiffer)
			}
			if outer == 0 || testmode.Long() {
				step("restarts lose nothing", p.restartsLoseNothing)
				step("damage is repaired", p.damageIsRepaired)
				step("the map gets its pin back", p.pinIsRecovered)
				step("T14 a node changes its address", p.addressChanges)
				step("T17 another device has the port", p.portIsTaken)
				step("the routing is switched", p.routingIsSwitched)
			}
		})
	}
}

func (p tunnelPair) allEndsMeet(t *testing.T) {
	box.Sh(t, p.Node(), `nft 'table bridge cloud { chain c { type filter hook forward priority 0
		ip saddr 10.77.0.0/16 drop; ip daddr 10.77.0.0/16 drop; ip6 saddr fd00:77::/32 drop; ip6 daddr fd00:77::/32 drop; %s udp dport 8472 drop; }; }'`,
		[]string{"ether type ip6", "ether type ip"}[p.outer])
	for _, n := range p.Boxes {
		box.Sh(t, n.Node(), "sysctl net.ipv4.conf.all.rp_filter=1; nft 'table inet w { chain f { type filter hook forward priority 0; jump KUBE-FORWARD; }; chain KUBE-FORWARD { ct state invalid drop; }; }'")
	}
	p.n2.Serve(p.n2.Node(), tcp80, udp53)
	frontends := []netip.Addr{netip.MustParseAddr("10.96.0.1"), netip.MustParseAddr("fd00:96::1")}
	p.n1.Write("service.yaml", fmt.Sprintf("{apiVersion: v1, kind: Service, metadata: {name: b, namespace: t}, spec: {clusterIPs: [%q, %q], selector: {pod: b}, ports: [{name: a, port: 80}, {name: b, port: 53, protocol: UDP}]}}", frontends[0], frontends[1]))
	for i, a := range p.a.Addresses {
		node := p.nodes[1].Uplink[i]
		box.Sh(t, p.n2.Node(), "nft 'table inet proxy { chain pre { type nat hook prerouting priority -100; %s daddr %s iifname eth0 th dport 30001 meta l4proto { tcp, udp } ct mark set 1 dnat %[1]s to %[3]s; }; chain post { type nat hook postrouting priority 100; ct mark 1 masquerade; }; }'",
			[]string{"ip", "ip6"}[i], node, netip.AddrPortFrom(a, 80))
		for _, port := range []lab.Port{tcp80, udp53} {
			for _, to := range []netip.Addr{p.b.Addresses[i], node, frontends[i], outside.Addresses[i]} {
				p.n1.Eventually(fmt.Sprint("a reaches ", to, port), func() bool { return p.n1.Try(p.a.Netns, a, to, port) == nil })
			}
			p.n1.Eventually("n2 reaches a", func() bool { return p.n1.Try(p.n2.Node(), netip.Addr{}, a, port) == nil })
		}
		p.n1.Eventually("a node port of n2 leads to a", func() bool {
			return p.n1.Try(p.Record.Hosts[0].Netns, outside.Addresses[i], node, lab.Port{Proto: tcp80.Proto, Port: 30001}) == nil
		})
		box.Sh(t, p.a.Netns, "ping -c1 -W10 -s5000 %s; ping -c1 -W10 -s5000 %s", p.b.Addresses[i], node)
	}
	require.Regexp(t, `n2 .* 10\.77\.2\.0/24 +tunnel +`+p.nodes[1].Uplink[p.outer].String(), weir(t, "--socket", p.n1.Socket(), "node", "list"))
}

// A pod sends no packet that the node must cut, and gets whole packets from the outside.
func (p tunnelPair) noFragmentsAreMade(t *testing.T) {
	mtu := 1500 - tunnel.Overhead(p.outer == 1)
	for i, header := range []int{28, 48} {
		require.Contains(t, box.Sh(t, p.a.Netns, "ip route get %s", p.b.Addresses[i]), fmt.Sprint("mtu ", mtu))
		fragments := func() string { return box.Sh(t, p.n1.Node(), "nstat -asz IpFragCreates Ip6FragCreates") }
		before := fragments()
		box.Sh(t, p.a.Netns, "ping -c1 -W10 -Mdo -s%d %s", mtu-header, p.b.Addresses[i])
		router := netip.MustParseAddr([]string{"198.19.0.254", "fd00:198:19::254"}[i])
		server := udp(t, p.a.Netns, p.a.Addresses[i], 0)
		send(t, udp(t, p.Node(), router, 0), server, string(make([]byte, 1500-header)))
		receive(t, server)
		require.Equal(t, before, fragments())
	}

	// A running pod learns a smaller MTU by ICMP.
	setUplink := func(to int) {
		box.Sh(t, p.n1.Node(), "ip link set eth0 mtu %d", to)
		p.n1.Eventually("the tunnel follows the uplink", func() bool {
			return strings.Contains(box.Sh(t, p.n1.Node(), "ip link show weir_vxlan"), fmt.Sprint("mtu ", to-1500+mtu))
		})
	}
	setUplink(1400)
	for _, b := range p.b.Addresses {
		require.Regexp(t, fmt.Sprint("mtu ?= ?", mtu-100), box.Sh(t, p.a.Netns, "! ping -n -c1 -W10 -Mdo -s1360 %s", b))
	}
	setUplink(1500)
	require.Empty(t, warnings(t, p.n1))
}

// The programs add the outer IPv4 header of TCP themselves, unless the node's kernel would treat
// the packet in another way. n1's netfilter sees only the outer packets of the device.
func (p tunnelPair) outerHeaderFollowsTheNode(t *testing.T) {
	n1, far := p.n1.Node(), p.nodes[1].Uplink[0]
	box.Sh(t, p.a.Netns, "sysctl net.ipv4.tcp_ecn=1")
	box.Sh(t, p.n2.Node(), "nft 'table ip seen { chain in { type filter hook input priority 0; udp dport 8472 ip ecn ect0 counter; }; }'")
	box.Sh(t, n1, "nft 'table ip seen { chain out { type filter hook output priority 0; udp dport 8472 counter; }; }'")
	box.Sh(t, n1, "ip route add %s dev eth0 mtu 1400 table 5", far)
	seen := func(n *box.Box) string { return box.Sh(t, n.Node(), "nft list table ip seen") }
	for _, b := range p.b.Addresses {
		c, err := connect(p.a.Netns, "tcp", netip.AddrPortFrom(b, 80), 2*time.Minute)
		require.NoError(t, err)
		defer c.Close()
		await := func(what string, byDevice bool) {
			p.n1.Eventually(what, func() bool {
				before, marked := seen(p.n1), seen(p.n2)
				require.NoError(t, ask(c))
				return seen(p.n1) != before == byDevice && seen(p.n2) != marked
			})
		}
		for what, script := range map[string]string{
			"an IPsec policy":          "ip xfrm policy %s dst 192.0.2.1 dir out",
			"a route with a small MTU": "ip route %s " + far.String() + " dev eth0 mtu 1400",
			"a rule for their mark":    "ip rule %s fwmark 0x5000000/0xf000000 priority 5 lookup 5",
		} {
			await("the programs send the segments, with ECN", false)
			box.Sh(t, n1, script, "add")
			await("the device sends them with "+what, true)
			box.Sh(t, n1, script, "delete")
		}
	}

	// With node ports, the program of the device adds the header.
	p.n1.Restart(t, "--kube-proxy-replacement=full")
	p.n1.Eventually("the device's program sends the segments", func() bool {
		before := seen(p.n1)
		return p.n1.Try(p.a.Netns, p.a.Addresses[0], p.b.Addresses[0], tcp80) == nil && seen(p.n1) == before
	})
	p.n1.Restart(t, "--kube-proxy-replacement=pods")

	// An open connection is enough for n1 to notice that its MAC of n2 is wrong.
	c, err := connect(p.a.Netns, "tcp", netip.AddrPortFrom(p.b.Addresses[0], 80), 2*time.Minute)
	require.NoError(t, err)
	defer c.Close()
	box.Sh(t, n1, "sysctl net.ipv4.neigh.eth0.delay_first_probe_time=0 net.ipv4.neigh.eth0.retrans_time_ms=100; ip neigh replace %s dev eth0 lladdr 02:00:00:00:00:99 nud stale", far)
	require.NoError(t, ask(c))
	box.Sh(t, n1, "sysctl net.ipv4.neigh.eth0.delay_first_probe_time=5 net.ipv4.neigh.eth0.retrans_time_ms=1000")
}

// TCP goes on while a program on n1's device drops all packets.
func (p tunnelPair) segmentsSkipTheDevice(t *testing.T) {
	dropAll, err := ebpf.NewProgram(&ebpf.ProgramSpec{Type: ebpf.SchedCLS, Instructions: asm.Instructions{asm.Mov.Imm(asm.R0, int32(netlink.TC_ACT_SHOT)), asm.Return()}})
	require.NoError(t, err)
	defer dropAll.Close()
	var attached link.Link
	require.NoError(t, p.n1.Node().Do(func() error {
		device, err := netlink.LinkByName(tunnel.Name)
		if err == nil {
			attached, err = link.AttachTCX(link.TCXOptions{Interface: device.Attrs().Index, Program: dropAll, Attach: ebpf.AttachTCXEgress, Anchor: link.Head()})
		}
		return err
	}))
	defer attached.Close()
	for i, b := range p.b.Addresses {
		p.n1.Eventually("a reaches b", func() bool { return p.n1.Try(p.a.Netns, p.a.Addresses[i], b, tcp80) == nil })
	}
	box.Sh(t, p.a.Netns, "! ping -c1 -W0.2 %s", p.b.Addresses[0])
}

// A router may fragment the outer packets, so each piece of a large segment needs an ID of its own.
// The IDs start anew at random in each tick, so a transfer may repeat some by chance.
func (p tunnelPair) outerIDsDiffer(t *testing.T) {
	box.Sh(t, p.a.Netns, "ethtool -K eth0 tx on") // n1's uplink still has no offloads, so n1 cuts the segments
	c, err := connect(p.a.Netns, "tcp", netip.AddrPortFrom(p.b.Addresses[0], 80), 2*time.Minute)
	require.NoError(t, err)
	defer c.Close()
	p.n1.Eventually("512 KiB arrive without a repeated ID", func() bool {
		box.Sh(t, p.n2.Node(), `nft 'table ip ids { set seen { typeof ip id; flags dynamic; }; chain in { type filter hook input priority 0
			udp dport 8472 ip length gt 1000 ip id @seen counter; udp dport 8472 ip length gt 1000 add @seen { ip id } counter; }; }'`)
		go io.CopyN(c, zeros{}, 512<<10)
		_, err := io.CopyN(io.Discard, c, 512<<10)
		require.NoError(t, err)
		return regexp.MustCompile(`(?s)packets 0 .*packets \d{3}`).MatchString(box.Sh(t, p.n2.Node(), "nft list chain ip ids in; nft delete table ip ids"))
	})
}

// encapsulated returns the payload of a VXLAN datagram that carries a datagram to the server.
func encapsulated(t *testing.T, vni uint32, from netip.Addr, server *net.UDPConn) []byte {
	to, neighbour := server.LocalAddr().(*net.UDPAddr), tunnel.NeighbourMAC()
	frame := &layers.Ethernet{SrcMAC: neighbour[:], DstMAC: net.HardwareAddr{2, 0x57, 0x45, 0x49, 0x52, 2}, EthernetType: layers.EthernetTypeIPv4}
	var ip gopacket.NetworkLayer = &layers.IPv4{Version: 4, TTL: 9, Protocol: layers.IPProtocolUDP, SrcIP: from.AsSlice(), DstIP: to.IP}
	if from.Is6() {
		frame.EthernetType, ip = layers.EthernetTypeIPv6, &layers.IPv6{Version: 6, HopLimit: 9, NextHeader: layers.IPProtocolUDP, SrcIP: from.AsSlice(), DstIP: to.IP}
	}
	datagram, out := &layers.UDP{SrcPort: 999, DstPort: layers.UDPPort(to.Port)}, gopacket.NewSerializeBuffer()
	require.NoError(t, datagram.SetNetworkLayerForChecksum(ip))
	require.NoError(t, gopacket.SerializeLayers(out, gopacket.SerializeOptions{FixLengths: true, ComputeChecksums: true},
		&layers.VXLAN{ValidIDFlag: true, VNI: vni}, frame, ip.(gopacket.SerializableLayer), datagram, gopacket.Payload("forged")))
	return out.Bytes()
}

func (p tunnelPair) dropped(t *testing.T, reason drop.Reason) uint64 {
	m, err := metricsmap.Open(bpf.Root{Path: p.n1.Record.BPFRoot})
	require.NoError(t, err)
	defer m.Close()
	n, err := m.Packets(uint8(reason))
	require.NoError(t, err)
	return n
}

func (p tunnelPair) forgedPacketsAreDropped(t *testing.T) {
	const right = 6
	target, n2 := netip.AddrPortFrom(p.nodes[0].Uplink[p.outer], 8472), p.nodes[1].Uplink[p.outer]
	gateway := netip.PrefixFrom(p.a.Addresses[p.outer], []int{24, 64}[p.outer]).Masked().Addr().Next()
	host := p.Record.Hosts[0].Netns
	box.Sh(t, p.Node(), "sysctl net.ipv4.conf.all.rp_filter=0 net.ipv4.conf.out0.rp_filter=0")
	box.Sh(t, host, "ip addr add %s dev lo %s", n2, []string{"", "nodad"}[p.outer])
	defer box.Sh(t, host, "ip addr del %s dev lo", netip.PrefixFrom(n2, n2.BitLen()))
	for i, b := range p.b.Addresses {
		server := udp(t, p.a.Netns, p.a.Addresses[i], 0)
		forge := func(ns lab.Netns, outer, inner netip.Addr, vni uint32) {
			to := target
			if ns == p.b.Netns { // at the node's address, its own node would stop it
				to = netip.AddrPortFrom(gateway, target.Port())
			}
			_, err := udp(t, ns, outer, 0).WriteToUDPAddrPort(encapsulated(t, vni, inner, server), to)
			require.NoError(t, err)
		}
		for what, f := range map[string]struct {
			ns           lab.Netns
			outer, inner netip.Addr
			vni          uint32
			reason       drop.Reason
		}{
			"the outer source alone":   {host, n2, outside.Addresses[i], right, drop.TunnelSource},
			"a source of the receiver": {host, n2, p.nodes[0].Uplink[i], right, drop.TunnelSource},
			"the inner source alone":   {host, outside.Addresses[p.outer], b, right, drop.TunnelSource},
			"both with the host's VNI": {host, n2, b, 1, drop.TunnelIdentity},
			"both with the VNI 0":      {host, n2, b, 0, drop.TunnelIdentity},
			"both with a local number": {host, n2, b, 1 << 16, drop.TunnelIdentity},
			"both with no known store": {host, n2, b, 2<<16 | 300, drop.TunnelIdentity},
			"a pod of the sender":      {p.b.Netns, p.b.Addresses[p.outer], p.nodes[1].Uplink[i], right, drop.TunnelSource},
			"a pod of the receiver":    {p.a.Netns, p.a.Addresses[p.outer], b, right, drop.TunnelSource},
		} {
			before := p.dropped(t, f.reason)
			forge(f.ns, f.outer, f.inner, f.vni)
			p.n1.Eventually(what+" is counted", func() bool { return p.dropped(t, f.reason) > before })
		}

		// The node's own table stops a process without capabilities, and a pod that it masquerades.
		cmd := exec.Command("setpriv", "--reuid=65534", "--inh-caps=-all", "bash", "-c", fmt.Sprintf("LC_ALL=C cat >/dev/udp/%s/8472", target.Addr()))
		cmd.Stdin = bytes.NewReader(encapsulated(t, right, b, server))
		var out []byte
		require.Error(t, p.n2.Node().Do(func() (err error) { out, err = cmd.CombinedOutput(); return err }))
		require.Contains(t, string(out), "not permitted")
		_, err := udp(t, p.b.Netns, b, 0).WriteToUDPAddrPort([]byte{0}, netip.AddrPortFrom(outside.Addresses[i], 8472))
		require.NoError(t, err)
		_, err = udp(t, p.b.Netns, p.b.Addresses[p.outer], 0).WriteToUDPAddrPort(encapsulated(t, right, p.nodes[1].Uplink[i], server), target)
		require.NoError(t, err)

		// The receiver's table stops a pod's source beside the tunnel.
		before := box.Sh(t, p.n1.Node(), "nft list chain inet weir sources")
		box.Sh(t, host, "ip addr add %s dev lo %s", b, []string{"", "nodad"}[i])
		send(t, udp(t, host, b, 0), server, "plain")
		p.n1.Eventually("the table counts it", func() bool { return box.Sh(t, p.n1.Node(), "nft list chain inet weir sources") != before })
		requireSilence(t, server)

		// As docs/cluster.md says, a forger of both sources is believed. So the frames are valid.
		forge(host, n2, b, right)
		receive(t, server)
	}
	counted := regexp.MustCompile([]string{"(?s)packets 5 .*packets 1 ", "(?s)packets 1 .*packets 5 "}[p.outer])
	p.n2.Eventually("the table counts all six", func() bool { return counted.MatchString(box.Sh(t, p.n2.Node(), "nft list chain inet weir tunnel")) })
}

func (p tunnelPair) floatingAddressReachesPods(t *testing.T) {
	for i, floating := range []string{"198.19.0.100", "fd00:198:19::100"} {
		box.Sh(t, p.n2.Node(), "ip addr add %s dev eth0 %s", floating, []string{"", "nodad"}[i])
		require.NoError(t, p.n2.Try(p.n2.Node(), netip.MustParseAddr(floating), p.a.Addresses[i], tcp80))
		box.Sh(t, p.n2.Node(), "ip addr del %s/%d dev eth0", floating, []int{32, 128}[i])
	}
}

// While the store is away, pod b gets labels that a denies. n1 still knows the old ones, so only
// the VNI can tell it. The flows for which no label matters go on.
func TestTheTunnelCarriesSharedNumbers(t *testing.T) {
	etcd := apiserver.Program("etcd")
	env := testutils.Kernel(t, append(slices.Clone(tools), testutils.Tool(etcd))...)
	c := box.StartCluster(t, box.Options{
		BPFRoot: env.BPFRoot, Etcd: etcd, AgentFlags: []string{"--routing=vxlan"},
		Files: map[string]string{"pods.yaml": sharedPod("a", "a") + sharedPod("b", "b") + sharedPod("foe", "foe")},
	}, lab.NodeSpecs(2), lab.Pod{Namespace: "t", Name: "a"}, lab.Pod{Namespace: "t", Name: "b"}, lab.Pod{Namespace: "t", Name: "foe"})
	p := tunnelPair{pair: pair{c, c.Boxes[0], c.Boxes[1], c.Record.Pods[0], c.Record.Pods[1]}}
	open := c.Record.Pods[2]
	p.n1.Serve(p.a.Netns, tcp80)
	p.n1.Serve(open.Netns, tcp80)
	p.n2.Serve(p.b.Netns, tcp80)
	p.n1.Write("policy.yaml", policyOf("a", "ingress: [{fromEndpoints: [{matchLabels: {pod: b}}]}]"))
	p.InForce(1)
	awaitNumbers(t, c, "a", "b", "foe")
	for _, n := range p.Boxes {
		m, err := nodemap.OpenTunnels(bpf.Root{Path: n.Record.BPFRoot})
		require.NoError(t, err)
		defer m.Close()
		n.Eventually("the numbers travel", func() bool {
			peers, _ := m.Dump()
			return len(peers) == 4 && !slices.ContainsFunc(slices.Collect(maps.Values(peers)), func(p nodemap.Peer) bool { return !p.Shared })
		})
	}
	p.awaitTraffic(p.b, p.a)

	require.NoError(t, c.StopEtcd(false))
	require.NoError(t, p.n1.KillAgent()) // or it would read the folder
	pods, err := os.ReadFile(filepath.Join(p.n1.Source, "pods.yaml"))
	require.NoError(t, err)
	p.n2.Write("pods.yaml", strings.Replace(string(pods), "pod: b", "pod: foe", 1))
	for i, a := range p.a.Addresses {
		client, server, before := udp(t, p.b.Netns, p.b.Addresses[i], 0), udp(t, p.a.Netns, a, 0), p.dropped(t, drop.TunnelIdentity)
		p.n1.Eventually("the new number is refused", func() bool { send(t, client, server, "?"); return p.dropped(t, drop.TunnelIdentity) > before })
		require.Error(t, p.n1.Try(p.b.Netns, p.b.Addresses[i], a, tcp80))
		require.NoError(t, p.n1.Try(p.b.Netns, p.b.Addresses[i], open.Addresses[i], tcp80), "a pod without a policy")
		require.NoError(t, p.n1.Try(p.a.Netns, a, p.b.Addresses[i], tcp80), "the answers to a pod without an egress policy")
	}

	// The next labels have only a provisional number, which n2 takes for a Pod object of n1.
	const other = "{apiVersion: v1, kind: Pod, metadata: {name: new, namespace: t, labels: {pod: new}}, spec: {nodeName: n1, containers: [{name: c, image: i}]}, status: {podIPs: [{ip: 10.77.1.99}]}}"
	p.n2.Write("other.yaml", other)
	p.n2.Write("pods.yaml", string(pods))
	p.n2.Eventually("b has its rights again", func() bool { return p.n2.Try(p.b.Netns, p.b.Addresses[0], p.a.Addresses[0], tcp80) == nil })
	p.n2.Write("pods.yaml", strings.Replace(string(pods), "pod: b", "pod: new", 1))
	for i, when := range []string{"before", "after"} {
		client, server, before := udp(t, p.b.Netns, p.b.Addresses[i], 0), udp(t, p.a.Netns, p.a.Addresses[i], 0), p.dropped(t, drop.TunnelIdentity)
		p.n2.Eventually("it is refused "+when+" a restart", func() bool { send(t, client, server, "?"); return p.dropped(t, drop.TunnelIdentity) > before })
		require.Error(t, p.n2.Try(p.b.Netns, p.b.Addresses[i], p.a.Addresses[i], tcp80))
		if i == 0 {
			p.n2.Restart(t)
		}
	}
	p.n2.Write("pods.yaml", string(pods))
	require.NoError(t, c.StartEtcd())
	require.NoError(t, p.n1.StartReady(box.WaitReady))
	p.awaitTraffic(p.b, p.a)
}

// In the second round the nodes complete the checksums and cut the segments; in the third, the pods do.
func (p tunnelPair) checksumsAreRight(t *testing.T) {
	size := int64(8 << 20)
	if testmode.Long() {
		size = 750 << 20 // 3 GB in a round
	}
	nodes, pods := []lab.Netns{p.n1.Node(), p.n2.Node()}, []lab.Netns{p.a.Netns, p.b.Netns}
	for _, withoutOffloads := range [][]lab.Netns{nil, nodes, pods} {
		for _, ns := range withoutOffloads {
			box.Sh(t, ns, "ethtool -K eth0 tx off rx off")
		}
		for _, b := range p.b.Addresses {
			c, err := connect(p.a.Netns, "tcp", netip.AddrPortFrom(b, 80), 10*time.Minute)
			require.NoError(t, err)
			go io.CopyN(c, zeros{}, size)
			_, err = io.CopyN(io.Discard, c, size)
			require.NoError(t, err)
			c.Close()
		}
		t.Logf("%d MiB each way in each family; without offloads: %v", size>>20, withoutOffloads)
	}
	for _, ns := range append(nodes, pods...) {
		counters := box.Sh(t, ns, "nstat -asz")
		require.Regexp(t, `TcpInCsumErrors +0 `, counters)
		require.NotRegexp(t, `CsumErrors +[1-9]`, counters)
	}
}

type zeros struct{}

func (zeros) Read(b []byte) (int, error) { return len(b), nil }

// No datagram is sent twice, so a lost one ends the test.
func (p tunnelPair) restartsLoseNothing(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	var traffic sync.WaitGroup
	defer traffic.Wait()
	defer cancel()
	for i, a := range p.a.Addresses {
		for from, to := range map[lab.Netns]netip.Addr{p.a.Netns: p.b.Addresses[i], p.n2.Node(): a} {
			for network, port := range map[string]uint16{"tcp": 80, "udp": 53} {
				c, err := connect(from, network, netip.AddrPortFrom(to, port), 2*time.Minute)
				require.NoError(t, err)
				traffic.Go(func() {
					defer c.Close()
					n := 0
					for ; ctx.Err() == nil && assert.NoError(t, ask(c), "%s to %s", network, to); n++ {
						time.Sleep(time.Millisecond)
					}
					t.Logf("%s to %s: %d answers", network, to, n)
				})
			}
		}
	}
	for _, n := range p.Boxes {
		n.Restart(t)
		require.NoError(t, n.StopAgent())
		require.NoError(t, n.StartReady(box.WaitReady))
		n.Settle()
		require.NotContains(t, warnings(t, n), "corrected")
	}
}

func (p tunnelPair) damageIsRepaired(t *testing.T) {
	run := func(script string) func() { return func() { box.Sh(t, p.n1.Node(), "%s", script) } }
	for _, d := range []struct {
		do      func()
		warning string
	}{
		{run("ip link del weir_vxlan"), "the device weir_vxlan was removed"},
		{run("sysctl net.ipv4.conf.weir_vxlan.forwarding=0"), "a kernel setting of the device weir_vxlan"},
		{run("ip -6 rule del priority 87"), "a routing rule"},
		{run("ip route del 198.19.0.2 table 87"), "was removed or changed: 198.19.0.2/32"},
		{run("nft flush chain inet weir tunnel"), "the nftables table"},
		{func() {
			require.NoError(t, p.n1.Node().Do(func() error { l, _ := netlink.LinkByName(tunnel.Name); return detachFirst(l.Attrs().Index) }))
		}, "a program of the device weir_vxlan"},
		{func() {
			m, err := nodemap.OpenTunnels(bpf.Root{Path: p.n1.Record.BPFRoot})
			require.NoError(t, err)
			defer m.Close()
			m.Replace(nil) // it may race with the repair
		}, "the map weir_tunnels"},
	} {
		d.do()
		p.n1.Eventually("the log says: "+d.warning, func() bool { return strings.Contains(p.n1.LogTail(1000), d.warning) })
		p.awaitTraffic(p.a, p.b)
		p.awaitNode()
	}
}

// detachFirst removes the first program of a device's ingress hook.
func detachFirst(index int) error {
	found, err := link.QueryPrograms(link.QueryOptions{Target: index, Attach: ebpf.AttachTCXIngress})
	if err != nil {
		return err
	}
	first, err := ebpf.NewProgramFromID(found.Programs[0].ID)
	if err != nil {
		return err
	}
	defer first.Close()
	return link.RawDetachProgram(link.RawDetachProgramOptions{Target: index, Program: first, Attach: ebpf.AttachTCXIngress})
}

// removeFastPath unpins the programs of the fast path, and takes them out of the program arrays.
func removeFastPath(t *testing.T, root bpf.Root) {
	const slotOfFast4, slotOfFast6 = uint32(2), uint32(3)
	pins, err := filepath.Glob(filepath.Join(root.Shapes(), "*", "fast[46]"))
	require.NoError(t, err)
	require.NotEmpty(t, pins)
	for _, pin := range pins {
		calls, err := ebpf.LoadPinnedMap(filepath.Join(filepath.Dir(pin), "calls"), nil)
		require.NoError(t, err)
		slot := map[string]uint32{"fast4": slotOfFast4, "fast6": slotOfFast6}[filepath.Base(pin)]
		require.NoError(t, errors.Join(os.Remove(pin), calls.Delete(slot), calls.Close()))
	}
}

// Without the fast path, only the programs of the device still use the map.
func (p tunnelPair) pinIsRecovered(t *testing.T) {
	root := bpf.Root{Path: p.n1.Record.BPFRoot}
	require.NoError(t, p.n1.KillAgent())
	removeFastPath(t, root)
	require.NoError(t, os.Remove(root.Map(nodemap.TunnelsName)))
	require.NoError(t, p.n1.StartReady(box.WaitReady))
	require.Contains(t, p.n1.LogTail(1000), "maps="+nodemap.TunnelsName)
	p.awaitTraffic(p.a, p.b)
}

func (p tunnelPair) awaitNode() {
	for i, a := range p.a.Addresses {
		p.n1.Eventually("a reaches n2", func() bool { return p.n1.Try(p.a.Netns, a, p.nodes[1].Uplink[i], tcp80) == nil })
	}
}

// n2 gets other addresses: first while n1's agent runs, then while it is stopped.
func (p tunnelPair) addressChanges(t *testing.T) {
	for _, stopped := range []bool{false, true} {
		if stopped {
			require.NoError(t, p.n1.KillAgent())
		}
		old := p.nodes[1].Uplink
		p.nodes[1].Uplink = []netip.Addr{old[0].Next(), old[1].Next()}
		box.Sh(t, p.n2.Node(), "sysctl net.ipv4.conf.eth0.promote_secondaries=1; ip addr add %s/24 dev eth0; ip addr add %s/64 dev eth0 nodad; ip addr del %s/24 dev eth0; ip addr del %s/64 dev eth0",
			old[0].Next(), old[1].Next(), old[0], old[1])
		p.setNodes(t, p.nodes...)
		if stopped {
			require.NoError(t, p.n1.StartReady(box.WaitReady))
		}
		p.awaitTraffic(p.a, p.b)
		p.awaitNode()
		p.n1.Eventually("the old address is gone", func() bool {
			return !strings.Contains(box.Sh(t, p.n1.Node(), "ip route show table 87")+box.Sh(t, p.n2.Node(), "ip addr"), old[0].String())
		})
	}
}

func (p tunnelPair) portIsTaken(t *testing.T) {
	require.NoError(t, p.n1.KillAgent())
	box.Sh(t, p.n1.Node(), "ip link del weir_vxlan; ip link add flannel.1 up type vxlan id 1 dstport 8472")
	require.NoError(t, p.n1.StartReady(box.WaitReady))
	awaitWarning(t, p.n1, "the VXLAN device flannel.1 has the UDP port 8472; remove it, or give all nodes another --tunnel-port")
	p.n1.Eventually("the table lets that device send", func() bool { return !strings.Contains(box.Sh(t, p.n1.Node(), "nft list ruleset"), "chain tunnel") })
	for _, n := range p.Boxes {
		n.Restart(t, "--tunnel-port=4789")
	}
	p.awaitTraffic(p.a, p.b)
	box.Sh(t, p.n1.Node(), "ip link del flannel.1")
}

// Open connections outlive a change of all nodes. Native routing and cleanup leave nothing of the tunnel.
func (p tunnelPair) routingIsSwitched(t *testing.T) {
	box.Sh(t, p.Node(), "nft delete table bridge cloud")
	c, err := connect(p.a.Netns, "tcp", netip.AddrPortFrom(p.b.Addresses[1], 80), 2*time.Minute)
	require.NoError(t, err)
	defer c.Close()
	traces := func() string { return box.Sh(t, p.n1.Node(), "ip link; ip rule; ip -6 rule; nft list ruleset") }
	require.NoError(t, p.n1.KillAgent())
	box.Sh(t, p.n1.Node(), "ip link del weir_vxlan") // the rules stay
	for _, routing := range []string{"native", "vxlan"} {
		p.n1.Restart(t, "--routing="+routing)
		p.n2.Restart(t, "--routing="+routing, "--host-routing=stack")
		p.awaitTraffic(p.a, p.b)
		p.awaitNode()
		require.NoError(t, ask(c))
		require.Equal(t, routing == "vxlan", regexp.MustCompile("weir_vxlan|lookup 87").MatchString(traces()))
		peers, err := tunnelsOf(p.n1)
		require.NoError(t, err)
		require.Equal(t, routing == "vxlan", len(peers) > 0)
	}
	require.NoError(t, p.n1.KillAgent())
	box.Sh(t, p.n1.Node(), "%s cleanup --keep-data '%s'", p.n1.Record.Agent, strings.Join(p.n1.Record.AgentArgs, "' '"))
	require.NotRegexp(t, "weir|lookup 87|fwmark", traces())
}
