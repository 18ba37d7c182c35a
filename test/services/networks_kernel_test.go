package services

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/cli/lab"
	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/test/box"
)

// router has the addresses of the fabric.
var router = addrs("198.19.0.254", "fd00:198:19::254")

// Both nodes drop invalid packets, as many firewalls do. The later checks leave the network changed.
func TestKindsOfNetworks(t *testing.T) {
	s := startSite(t, testutils.Kernel(t, append(tools, testutils.Tool("ping"))...), "native")
	for _, n := range []end{s.n1, s.n2} {
		box.Sh(s, n.ns, "nft 'table inet w { counter seen {}; chain f { type filter hook forward priority 0; meta l4proto tcp counter name seen; jump KUBE-FORWARD; }; chain KUBE-FORWARD { ct state invalid drop; }; }'")
	}
	for _, check := range []struct {
		name string
		run  func()
	}{
		{"unserved ports of a routed address do not loop", s.unservedPorts},
		{"TTL 1 between pods of a node gets time exceeded", s.lastHop},
		{"the bypass respects IPsec policies", s.ipsec},
		{"packets to an ExternalIP are masqueraded", s.externalAddress},
		{"a new MAC while the other agent is stopped", s.newMAC},
		{"the uplink goes down and up while the agent is stopped", s.uplinkFlap},
		{"a neighbour sends from other MACs and links", s.otherSenders},
		{"a routing rule steers the answers of its addresses", s.sourceRule},
		{"node ports on a bridge with br_netfilter", s.bridgeUplink},
		{"node ports over L3 devices", s.l3Devices},
		{"the tunnel between addresses on lo", s.loopbackAddresses},
	} {
		t.Run(check.name, func(t *testing.T) { s.T = t; check.run() })
	}
}

// await is like reach, for ways that an agent must set up first.
func (s *site) await(all []way, backend end, seen pair) {
	s.Helper()
	for _, w := range all {
		require.EventuallyWithT(s, func(t *assert.CollectT) {
			r, err := w.ask("hello", 2*silence)
			require.NoError(t, err)
			require.Equal(t, fmt.Sprint(backend.name, seen[w.family]), fmt.Sprint(r.name, r.seen))
		}, patience, silence/10, "%s", w)
	}
}

func (s *site) awaitPods() {
	s.Helper()
	s.await(ways(s.near, s.far.addrs, targetPort), s.far, s.near.addrs)
	s.await(ways(s.far, s.near.addrs, targetPort), s.near, s.far.addrs)
}

// setNodes gives the Node objects other addresses until the check ends.
func (s *site) setNodes(n1, n2 pair, moreOfN2 string) {
	former, err := os.ReadFile(filepath.Join(s.Boxes[0].Source, lab.NodesFile))
	require.NoError(s, err)
	s.Cleanup(func() { s.Boxes[0].Write(lab.NodesFile, string(former)) })
	var text string
	for i, n := range lab.NodeSpecs(2) {
		own := []pair{n1, n2}[i]
		text += fmt.Sprintf(`---
{apiVersion: v1, kind: Node, metadata: {name: %s}, spec: {podCIDRs: [%q, %q]},
  status: {addresses: [{type: InternalIP, address: %q}, {type: InternalIP, address: %q}, %s]}}
`, n.Name, n.Pools[0], n.Pools[1], own[0], own[1], []string{"", moreOfN2}[i])
	}
	s.Boxes[0].Write(lab.NodesFile, text)
	s.InForce(0)
}

func (s *site) unservedPorts() {
	s.service("", s.near)
	s.reach(s.allKinds(s.client), s.near, s.client.addrs)
	s.requireNoLoop()
	s.told("unserved-port")
	s.requireOwnersAnswer()
}

func (s *site) requireNoLoop() {
	box.Sh(s, s.Node(), `nft 'table inet loop { counter back {}; chain f { type filter hook forward priority 0;
		ip daddr 192.0.2.80/31 ip ttl < 63 counter name back; ip6 daddr 2001:db8:80::/64 ip6 hoplimit < 63 counter name back; }; }'`)
	for _, to := range []pair{balancer, external} {
		box.Sh(s, s.client.ns, "for size in 8 3000; do for to in %s %s; do ping -c1 -W0.1 -s$size $to & done; done; wait", to[0], to[1])
		s.unanswered(ways(s.client, to, servicePort+1))
	}
	require.Contains(s, box.Sh(s, s.Node(), "nft list counter inet loop back"), "packets 0 ")
}

// A host that has a routed address, be it the node or another one, still answers.
func (s *site) requireOwnersAnswer() {
	for owner, clients := range map[lab.Netns][]end{s.n1.ns: {s.client}, s.Node(): {s.near, s.n1}} {
		for _, a := range balancer {
			box.Sh(s, owner, "ip address add %s dev lo nodad", a)
			for _, from := range clients {
				box.Sh(s, from.ns, "ping -c1 -w20 -s3000 %s", a)
			}
			box.Sh(s, owner, "ip address del %s/%d dev lo", a, a.BitLen())
		}
	}
}

func (s *site) lastHop() {
	for _, a := range s.third.addrs {
		require.Contains(s, box.Sh(s, s.far.ns, "! ping -n -c1 -W10 -t1 %s", a), "exceeded")
		box.Sh(s, s.far.ns, "ping -c1 -W10 -t2 %s", a)
	}
}

func (s *site) awaitBypass(w way) {
	seen := func() string {
		return box.Sh(s, s.n1.ns, "nft list counter inet w seen") + box.Sh(s, s.n2.ns, "nft list counter inet w seen")
	}
	s.Boxes[0].Eventually("TCP bypasses both stacks", func() bool { before := seen(); s.ask(w); return seen() == before })
}

// The policies demand ESP, and the nodes have no keys. So nothing that they select may arrive.
func (s *site) ipsec() {
	for _, w := range ways(s.near, s.far.addrs, targetPort) {
		if w.network != "tcp" {
			continue
		}
		other := ways(s.near, s.third.addrs, targetPort)[2*w.family]
		for direction, n := range map[string]end{"out": s.n1, "fwd": s.n2} {
			s.awaitBypass(w)
			open := s.open([]way{w, other})
			box.Sh(s, n.ns, "ip xfrm policy add dst %s dir %s tmpl src %s dst %s proto esp mode tunnel", w.to.Addr(), direction, s.n1.addrs[w.family], s.n2.addrs[w.family])
			_, errNew := w.ask("hello", silence)
			_, errOpen := exchange(open[0], "again", silence)
			_, errOther := exchange(open[1], "again", patience)
			s.ask(other)
			box.Sh(s, n.ns, "ip xfrm policy flush")
			require.Error(s, errNew, "%s, direction %s", w, direction)
			require.Error(s, errOpen, "%s, open, direction %s", w, direction)
			require.NoError(s, errOther, "the policy does not select %s", other)
		}
	}
}

// The host stranger stands for a cloud's NAT. The client shows when the agents have the new object.
func (s *site) externalAddress() {
	s.serve(s.client)
	var more string
	for family := range 2 {
		more += fmt.Sprintf("{type: ExternalIP, address: %q}, {type: ExternalIP, address: %q}, {type: InternalIP, address: %[2]q}, ", s.stranger.addrs[family], s.client.addrs[family])
	}
	s.setNodes(s.n1.addrs, s.n2.addrs, more)
	for _, c := range [][2]end{{s.near, s.n1}, {s.far, s.n2}} {
		s.await(ways(c[0], s.client.addrs, targetPort), s.client, c[0].addrs)
		s.reach(ways(c[0], s.stranger.addrs, targetPort), s.stranger, c[1].addrs)
	}
}

// The requests come over a second link, and the router takes their answers only there.
func (s *site) sourceRule() {
	box.Sh(s, s.n1.ns, "ip link add eth1 up type veth peer name side netns %s", s.Node())
	box.Sh(s, s.Node(), `ip link set side up; ip address add 198.18.7.254/24 dev side; ip address add fd00:18:7::254/64 dev side nodad
		nft 'table inet strict { chain c { type filter hook forward priority 0; iifname != "side" ip saddr %s drop; iifname != "side" ip6 saddr %s drop; }; }'`,
		balancer[0], balancer[1])
	box.Sh(s, s.n1.ns, `ip address add 198.18.7.1/24 dev eth1; ip address add fd00:18:7::1/64 dev eth1 nodad
		ip route add default via 198.18.7.254 table 100; ip route add default via fd00:18:7::254 table 100`)
	box.Sh(s, s.Node(), "ip route add %s via 198.18.7.1; ip route add %s via fd00:18:7::1", balancer[0], balancer[1])

	all := ways(s.client, balancer, servicePort)
	s.service("", s.near)
	s.reach(ways(s.client, external, servicePort), s.near, s.client.addrs)
	s.unanswered(all)

	// The second rule would lead forwarded requests to a router that does not exist.
	for family, version := range []string{"-4", "-6"} {
		box.Sh(s, s.n1.ns, `ip %s rule add from %s lookup 100 priority 200
			ip %[1]s rule add from %[3]s lookup 101 priority 201; ip route add default via %[4]s table 101`,
			version, balancer[family], forwarded[family], addrs("198.18.7.9", "fd00:18:7::9")[family])
	}
	s.servesAll(all, s.client.addrs)

	box.Sh(s, s.n1.ns, "for v in -4 -6; do for p in 200 201; do ip $v rule del priority $p; done; done; ip link del eth1")
	box.Sh(s, s.Node(), "nft delete table inet strict")
}

func (s *site) bridgeUplink() {
	box.Sh(s, s.n1.ns, `sysctl net.bridge.bridge-nf-call-iptables=1 net.bridge.bridge-nf-call-ip6tables=1
		ip link add br0 up type bridge mcast_snooping 0; ip address flush eth0; ip link set eth0 master br0
		ip address add %s/24 dev br0; ip address add %s/64 dev br0 nodad
		ip route replace default via %s; ip route replace default via %s dev br0`, s.n1.addrs[0], s.n1.addrs[1], router[0], router[1])
	s.awaitPods()
	s.servesAll(s.allKinds(s.client), s.client.addrs)
}

// servesAll requires that ways to n1 lead to backends on both nodes, and are refused without any.
func (s *site) servesAll(all []way, client pair) {
	for i, backend := range []end{s.near, s.far} {
		s.service("", backend)
		s.await(all, backend, []pair{client, forwarded}[i])
		for i, c := range s.open(all) {
			_, err := exchange(c, strings.Repeat("x", map[string]int{"tcp": 1 << 18, "udp": 5000}[all[i].network]), patience)
			require.NoError(s, err, "%s, to %s", all[i], backend.name)
		}
	}
	s.service("")
	s.fail(all, syscall.ECONNREFUSED, patience)
}

// joinByTun gives two hosts a tun device each, and copies the packets between them until the check
// ends. It returns their new addresses.
func (s *site) joinByTun(network int, hosts ...end) (out [2]pair) {
	name := fmt.Sprint("tun", network)
	box.JoinByTun(s.T, name, hosts[0].ns, hosts[1].ns)
	for i, e := range hosts {
		out[i] = addrs(fmt.Sprintf("198.18.%d.%d", network, i+1), fmt.Sprintf("fd00:18:%d::%d", network, i+1))
		box.Sh(s, e.ns, "ip address add %[2]s/24 dev %[1]s; ip address add %[3]s/64 dev %[1]s nodad", name, out[i][0], out[i][1])
	}
	return out
}

func (s *site) l3Devices() {
	nodes, vpn := s.joinByTun(1, s.n1, s.n2), s.joinByTun(2, s.n1, s.stranger)
	s.setNodes(nodes[0], nodes[1], "")
	s.Boxes[0].Eventually("the nodes route by the tun devices", func() bool {
		return strings.Contains(box.Sh(s, s.n1.ns, "ip route get %s", s.far.addrs[1]), "tun1") && strings.Contains(box.Sh(s, s.n2.ns, "ip route get %s", s.near.addrs[1]), "tun1")
	})
	s.servesAll(ways(s.client, balancer, servicePort), s.client.addrs)
	for family, a := range nodes[0] {
		box.Sh(s, s.stranger.ns, "ip route add %s dev tun2 src %s", a, vpn[1][family])
	}
	s.servesAll(ways(s.stranger, nodes[0], nodePort), vpn[1])
}

func (s *site) loopbackAddresses() {
	own := []pair{addrs("198.18.9.1", "fd00:18:9::1"), addrs("198.18.9.2", "fd00:18:9::2")}
	for i, n := range []end{s.n1, s.n2} {
		for family, a := range own[i] {
			box.Sh(s, n.ns, "ip address add %s dev lo nodad", a)
			box.Sh(s, s.Node(), "ip route add %s via %s; ip route del %s", a, n.addrs[family], lab.NodeSpecs(2)[i].Pools[family])
		}
	}
	s.setNodes(own[0], own[1], "")
	s.service("", s.stranger)
	s.await(ways(s.client, own[0], nodePort), s.stranger, own[0])
	for _, b := range s.Boxes {
		require.NoError(s, b.KillAgent())
		b.Record.AgentArgs = append(b.Record.AgentArgs, "--routing=vxlan")
		require.NoError(s, b.StartReady(box.WaitReady))
	}
	s.awaitPods()
	s.service("", s.far)
	s.await(slices.Concat(ways(s.client, own[0], nodePort), ways(s.client, balancer, servicePort)), s.far, forwarded)
}
