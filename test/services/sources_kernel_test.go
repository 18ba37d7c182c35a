package services

import (
	"strings"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/cli/lab"
	"github.com/weirnet/weir/test/box"
)

// requireNoForgery sends to the pod near from the fabric, with the addresses of the pod far. It goes
// on for several checks of the agent.
func (s *site) requireNoForgery() {
	echoes := func() string {
		return box.Sh(s, s.near.ns, "nstat -asz IcmpInEchos Icmp6InEchos IcmpInEchoReps Icmp6InEchoReplies")
	}
	before := echoes()
	for family, a := range s.far.addrs {
		box.Sh(s, s.Node(), "ip address add %s dev lo nodad; ping -c5 -i0.1 -W0.1 -I %[1]s %s || test $? = 1; ip address del %[1]s/%[3]d dev lo", a, s.near.addrs[family], a.BitLen())
	}
	require.Equal(s, before, echoes())
}

func (s *site) newMAC() {
	s.service("", s.far)
	s.awaitBypass(ways(s.near, s.far.addrs, targetPort)[0])
	require.NoError(s, s.Boxes[0].KillAgent())
	defer func() { require.NoError(s, s.Boxes[0].StartReady(box.WaitReady)) }()
	box.Sh(s, s.n2.ns, "sysctl net.ipv4.conf.eth0.arp_notify=1 net.ipv6.conf.eth0.ndisc_notify=1; ip link set eth0 address 02:00:00:00:00:22")
	s.awaitPods()
	s.reach(s.allKinds(s.client), s.far, forwarded)
	s.requireNoForgery()
}

// n1 loses its direct routes, so its packets take the router, which knows the pods.
func (s *site) uplinkFlap() {
	s.service("", s.far)
	require.NoError(s, s.Boxes[0].KillAgent())
	defer func() { require.NoError(s, s.Boxes[0].StartReady(box.WaitReady)) }()
	box.Sh(s, s.n1.ns, `ip link set eth0 down; ip link set eth0 up; ip address replace %s/64 dev eth0 nodad
		ip route replace default via %s; ip route replace default via %s`, s.n1.addrs[1], router[0], router[1])
	s.awaitPods()
	s.await(s.allKinds(s.client), s.far, forwarded)
}

func (s *site) otherSenders() {
	// As with a bond in the mode balance-tlb, the source MAC of n2 depends on the destination.
	box.Sh(s, s.n2.ns, `nft 'table inet mute { chain c { type filter hook input priority 0; icmp type echo-request drop; }; }'`)
	box.Sh(s, s.Node(), `nft 'table bridge bond { chain c { type filter hook forward priority 0;
		ip daddr %s ether saddr set 02:00:00:00:00:23; ip6 daddr %s ether saddr set 02:00:00:00:00:24; }; }'`, s.near.addrs[0], s.near.addrs[1])
	warns := func() bool { return strings.Contains(s.weir(0, "status"), "strict-sources") }
	s.Boxes[0].Eventually("n1 warns while n2 answers no probe", func() bool { s.unanswered(ways(s.far, s.near.addrs[:1], targetPort)); return warns() })
	box.Sh(s, s.n2.ns, "nft delete table inet mute")
	s.awaitPods()
	s.requireNoForgery()
	s.Boxes[0].Eventually("the warning ends", func() bool { return !warns() })
	box.Sh(s, s.Node(), "nft delete table bridge bond")

	// Both nodes take each detour at once.
	nodes, specs := []end{s.n1, s.n2}, lab.NodeSpecs(2)
	second := [2]pair{addrs("198.18.4.1", "fd00:18:4::1"), addrs("198.18.4.2", "fd00:18:4::2")}
	box.Sh(s, s.n1.ns, "ip link add eth1 type veth peer name eth1 netns %s", s.n2.ns)
	defer box.Sh(s, s.n1.ns, "ip link del eth1")
	for i, n := range nodes {
		box.Sh(s, n.ns, "ip link set eth1 up; ip address add %s/24 dev eth1; ip address add %s/64 dev eth1 nodad; ip rule add lookup 5; ip -6 rule add lookup 5", second[i][0], second[i][1])
		defer box.Sh(s, n.ns, "ip rule del lookup 5; ip -6 rule del lookup 5")
	}
	box.Sh(s, s.Node(), "sysctl net.ipv4.conf.all.send_redirects=0 net.ipv4.conf.fabric.send_redirects=0")
	for _, via := range [][2]pair{second, {router, router}, s.joinByTun(3, s.n1, s.n2)} {
		for i, n := range nodes {
			for family, pool := range specs[1-i].Pools {
				box.Sh(s, n.ns, "ip route replace %s via %s table 5", pool, via[1-i][family])
			}
		}
		s.awaitPods()
	}

	require.Contains(s, box.Sh(s, s.n1.ns, "nft list table inet weir"), "02:00:00:00:00:23", "nft can list the table")

	// The next agent loses no datagram.
	require.NoError(s, s.Boxes[0].KillAgent())
	require.NoError(s, s.Boxes[0].StartReady(box.WaitReady))
	for _, w := range ways(s.far, s.near.addrs, targetPort) {
		if w.network == "udp" {
			s.ask(w)
		}
	}
}
