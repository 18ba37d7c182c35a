package egress

import (
	"net"
	"net/netip"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/cli/lab"
	"github.com/weirnet/weir/test/box"
)

var otherPolicy = policy{name: "other", app: "billing", destinations: otherCIDRs}

func (s *story) awaitOtherSees(t *testing.T, want ...netip.Addr) {
	t.Helper()
	awaitSource(t, s.remote, s.other, want...)
	awaitSource(t, s.onGateway, s.other, want...)
}

func (s *story) removeOtherPolicy(t *testing.T) {
	t.Helper()
	s.remove("other")
	awaitSource(t, s.remote, s.other, own(1)...)
	awaitSource(t, s.onGateway, s.other, own(2)...)
}

// addressLink gives addresses to a link between n2 and the router. The router counts those of n2 on its other links,
// except the resets by which the node itself answers a connection that has ended.
func (s *story) addressLink(t *testing.T, name string) (gateway, router []netip.Addr) {
	gateway = addresses("198.19.3.2", "fd00:198:3::2")
	router = addresses("198.19.3.1", "fd00:198:3::1")
	for ns, a := range map[lab.Netns][]netip.Addr{s.n2.Node(): gateway, s.Node(): router} {
		box.Sh(t, ns, "ip link set %s up; ip addr add %s/24 dev %[1]s; ip addr add %[3]s/64 dev %[1]s nodad", name, a[0], a[1])
	}

	box.Sh(t, s.Node(), `nft 'table inet sources { counter astray {}; chain c { type filter hook forward priority 0; iifname %s accept; tcp flags rst drop
ip saddr %s counter name astray drop; ip6 saddr %s counter name astray drop; }; }'`, name, gateway[0], gateway[1])
	return gateway, router
}

func (s *story) requireNothingAstray(t *testing.T) {
	require.Contains(t, box.Sh(t, s.Node(), "nft list counter inet sources astray; nft delete table inet sources"), "packets 0 ")
}
func (s *story) vpnCarriesOrDrops(t *testing.T) {
	box.JoinByTun(t, "tun0", s.n2.Node(), s.Node())
	inVPN, _ := s.addressLink(t, "tun0")
	defer s.requireNothingAstray(t)

	routes := func(verb string) {
		box.Sh(t, s.n2.Node(), "ip route %s %s dev tun0; ip route %[1]s %[3]s dev tun0", verb, otherCIDRs[0], otherCIDRs[1])
	}
	byDevice := otherPolicy
	byDevice.iface = "tun0"

	for _, policies := range []string{byDevice.String(), otherPolicy.as(inVPN)} {
		routes("add")
		s.apply("other", policies)
		s.n2.Settle()
		s.awaitOtherSees(t, inVPN...)

		unselected := s.run(s.n2, "unselected", "web")
		awaitDropped(t, unselected, s.other)
		s.awaitDrops(t, s.n2, "unselected")
		require.NoError(t, s.n2.DelPod(t.Context(), unselected.Key()))

		traffic := startChatter(t, s.other, s.remote, s.onGateway)
		routes("del")
		s.n2.AwaitWarning(t, "does not lead through tun0")
		awaitDropped(t, s.remote, s.other)
		traffic.stop()
	}
	s.remove("pod-unselected")
	s.removeOtherPolicy(t)
}

// secondUplinkCarries has a second default route with a higher metric, as DHCP gives it.
func (s *story) secondUplinkCarries(t *testing.T) {
	box.Sh(t, s.Node(), "ip link add eth3 type veth peer eth3 netns %s", s.n2.Node())
	second, router := s.addressLink(t, "eth3")
	defer s.requireNothingAstray(t)
	for _, a := range router {
		box.Sh(t, s.n2.Node(), "ip route add default via %s metric 4096", a)
	}

	s.apply("other", otherPolicy.as(second))
	s.awaitOtherSees(t, second...)
	awaitNoWarning(t, s.n2, "does not lead through")
	s.rulesetCanBeSaved(t)

	t.Log("the gateway's ICMP errors take that way too")
	for _, a := range s.other.addrs {
		flow := dial(t, s.remote.Netns, "udp", a, echoPort)
		box.Await(t, func() error { return echo(flow, 1440, 300*time.Millisecond) })
	}
	s.withReversePathFilter(t, func() { s.awaitOtherSees(t, second...) })

	s.removeOtherPolicy(t)
	box.Sh(t, s.Node(), "ip link del eth3")
}

// addressIsReserved adds an IPv6 address in the usual way, so that the kernel prefers it.
func (s *story) addressIsReserved(t *testing.T) {
	preferred := netip.MustParseAddr("fd00:198:19::80")
	unselected := s.run(s.n2, "unselected", "web")
	box.Sh(t, s.n2.Node(), "ip addr add %s/64 dev eth0 nodad", preferred)
	awaitSource(t, unselected, s.other, preferred) // the control

	s.apply("other", otherPolicy.as([]netip.Addr{bankSource[0], preferred}))
	s.awaitOtherSees(t, preferred)
	awaitSource(t, unselected, s.other, own(2)...)
	s.n2.AwaitWarning(t, "hostNetwork pods leave with it too")

	box.Sh(t, s.n2.Node(), "ip addr del %s/64 dev eth0", preferred)
	require.NoError(t, s.n2.DelPod(t.Context(), unselected.Key()))
	s.remove("pod-unselected")
	s.removeOtherPolicy(t)
}

func (s *story) addressOrderIsIgnored(t *testing.T) {
	s.apply("other", otherPolicy.String())
	s.awaitOtherSees(t, own(2)...)

	s.moveToEnd(t, own(2)[0])
	s.n2.AwaitWarning(t, "the kernel prefers the address "+bankSource[0].String()) // so the agent has seen the new order
	s.awaitOtherSees(t, own(2)...)

	s.moveToEnd(t, fixed(2, 0)[0], fixed(2, 1)[0])
	s.removeOtherPolicy(t)
}

// firstAddressIsTheSource puts a public address before the private one of the Node object.
func (s *story) firstAddressIsTheSource(t *testing.T) {
	const warning = "has no egressIP of IPv4"
	public := netip.MustParseAddr("198.51.100.2")
	box.Sh(t, s.Node(), "ip route add %s via %s", public, own(2)[0])
	box.Sh(t, s.n2.Node(), "ip addr add %s/24 dev eth0", public)
	s.moveToEnd(t, own(2)[0], fixed(2, 0)[0], fixed(2, 1)[0])
	require.Contains(t, box.Sh(t, s.n2.Node(), "ip -4 -oneline addr show eth0 | head -1"), public.String())

	s.apply("other", otherPolicy.String())
	s.awaitOtherSees(t, public, own(2)[1])
	s.n2.AwaitWarning(t, warning+" and leaves with "+public.String())

	s.apply("other", otherPolicy.as([]netip.Addr{public, own(2)[1]}))
	awaitNoWarning(t, s.n2, warning)
	s.awaitOtherSees(t, public, own(2)[1])

	s.removeOtherPolicy(t)
	box.Sh(t, s.n2.Node(), "ip addr del %s/24 dev eth0", public)
	box.Sh(t, s.Node(), "ip route del %s", public)
}

// moveToEnd removes IPv4 addresses of n2, and adds them again.
func (s *story) moveToEnd(t *testing.T, addresses ...netip.Addr) {
	for _, a := range addresses {
		box.Sh(t, s.n2.Node(), "sysctl -w net.ipv4.conf.eth0.promote_secondaries=1; ip addr del %s/24 dev eth0; ip addr add %[1]s/24 dev eth0", a)
	}
}

// linkLocalStays has a server with a link-local address in the lab, which both nodes reach by their default route.
func (s *story) linkLocalStays(t *testing.T) {
	service := netip.MustParseAddr("169.254.77.7")
	box.Sh(t, s.other.ns, "ip addr add %s/32 dev lo", service)
	box.Sh(t, s.Node(), "ip route add %s via %s", service, s.other.addrs[0])
	awaitClient := func(want netip.Addr) {
		s.n1.Eventually("the service sees "+want.String(), func() bool {
			got, _ := source(s.remote.Netns, "tcp", service)
			return got == want
		})
	}
	usual, err := source(s.remote.Netns, "tcp", service)
	require.NoError(t, err)

	everything := policy{name: "other", app: "billing", destinations: []string{"0.0.0.0/0"}, egressIP: bankSource[0].String()}
	s.apply("other", everything.String())
	s.awaitOtherSees(t, bankSource[0])
	awaitClient(usual)

	everything.destinations = append(everything.destinations, "169.254.77.0/24")
	s.apply("other", everything.String())
	awaitClient(bankSource[0])
	s.removeOtherPolicy(t)
}

func (s *story) openFamilyIsNamed(t *testing.T) {
	const warning = "its pods also have IPv6"
	s.apply("other", policy{name: "other", app: "web", destinations: allCIDRs[:1]}.String())
	s.n3.AwaitWarning(t, warning)
	s.apply("other", policy{name: "other", app: "web", destinations: allCIDRs}.String())
	awaitNoWarning(t, s.n3, warning)

	s.remove("other")
	awaitSource(t, s.web, s.other, own(3)...)
}

func (s *story) reversePathFilterPasses(t *testing.T) {
	s.withReversePathFilter(t, func() { s.awaitUsual(t) })
}

// withReversePathFilter has the rule of firewalld's IPv6_rpfilter.
func (s *story) withReversePathFilter(t *testing.T, check func()) {
	const rule = `nft 'table inet fw { chain c { type filter hook prerouting priority 10
icmpv6 type { nd-router-advert, nd-neighbor-solicit } accept; meta nfproto ipv6 fib saddr . mark . iif oif missing drop; }; }'`
	for _, n := range s.Boxes {
		box.Sh(t, n.Node(), rule)
		defer box.Sh(t, n.Node(), "nft delete table inet fw")
	}
	check()
}

// exhaustedPortsAreNamed uses source ports below 1024, which have a small range of their own.
func (s *story) exhaustedPortsAreNamed(t *testing.T) {
	server := net.UDPAddrFromAddrPort(netip.AddrPortFrom(s.bank.addrs[0], echoPort))
	for _, pod := range []*lab.AttachedPod{s.remote, s.onGateway} {
		for port := 600; port < 1000; port++ {
			require.NoError(t, pod.Netns.Do(func() error {
				flow, err := net.DialUDP("udp", &net.UDPAddr{Port: port}, server)
				if err != nil {
					return err
				}
				_ = echo(flow, 1, time.Millisecond) // about half get no port
				return flow.Close()
			}))
		}
	}
	s.n2.AwaitWarning(t, "source ports of "+bankSource[0].String())
	s.awaitDrops(t, s.n2, "no-port")
}

// rulesetCanBeSaved does what a distribution's service for nftables does across a reboot.
func (s *story) rulesetCanBeSaved(t *testing.T) {
	for _, n := range []*box.Box{s.n1, s.n2} {
		box.Sh(t, n.Node(), "nft list table inet weir_egress | unshare --net nft -f -")
	}
}
