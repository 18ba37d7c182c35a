package bpf_test

import (
	"net/netip"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/flow/drop"
	"github.com/weirnet/weir/pkg/maps/lbmap"
	"github.com/weirnet/weir/pkg/types"
	"github.com/weirnet/weir/pkg/workload"
)

// These are cases of TestServices and TestRedirects.

const (
	remoteNode      = 6
	balancerPrefix  = 1<<24 + 5
	ruleForBalancer = 11
)

func single(a netip.Addr) netip.Prefix { return netip.PrefixFrom(a, a.BitLen()) }

// addresses returns a load balancer's address and a node's, each with its identity.
func (s *balanced) addresses() (balancer, node netip.Addr) {
	balancer, node = mustAddr(pick(s.A, "203.0.113.80", "2001:db8:80::1")), mustAddr(pick(s.A, "198.19.0.2", "fd00:19::2"))
	s.know(single(balancer).String(), balancerPrefix, balancerPrefix)
	s.know(single(node).String(), remoteNode, 0)
	return balancer, node
}

// exposeAt leads port 80 of an address to port 8080 of b. An unspecified address makes it a node port.
func (s *balanced) exposeAt(a netip.Addr, clients ...netip.Prefix) {
	for _, proto := range []types.Proto{types.ProtoTCP, types.ProtoUDP} {
		f := workload.Frontend{Addr: netip.AddrPortFrom(a, 80), Proto: proto}
		var flags uint32
		if clients != nil {
			key, run := lbmap.RangesOf(f, clients)
			require.NoError(s.t, s.lb.Set("x/web", key, run, 0))
			flags = lbmap.Guarded
		}
		require.NoError(s.t, s.lb.Set("x/web", lbmap.AsExposed(f), []netip.AddrPort{netip.AddrPortFrom(s.B, 8080)}, flags))
	}
}

func (s *balanced) anyNode() netip.Addr { return mustAddr(pick(s.A, "0.0.0.0", "::")) }

// isolate gives a these lines for egress, under a new revision.
func (s *balanced) isolate(revision uint32, lines ...line) {
	for i := range lines {
		lines[i].direction = egress
	}
	s.fill(s.a.id, append(defaults(true, 201), lines...)...)
	s.apply(s.a, s.a.id, revision)
}

var (
	allowBalancer = line{identity: balancerPrefix, order: orderAllow, rule: ruleForBalancer}
	allowBackend  = line{identity: 2002, order: orderAllow, rule: 12}
	denyBackend   = line{identity: 2002, order: orderDeny, rule: 13, deny: true}
)

func asksForTheCalledAddress(s *balanced) {
	balancer, node := s.addresses()
	s.exposeAt(balancer)
	s.exposeAt(s.anyNode())
	s.serve(s.S, 0, s.B)
	s.know(single(s.S).String(), balancerPrefix, balancerPrefix)
	defer s.know(single(s.S).String(), pick[uint32](s.A, 9, 10), 0)
	s.isolate(2, allowBalancer)

	r := s.becomes(s.p(s.A, balancer).udp(1, 80, "?"), s.p(s.A, s.B).udp(1, 8080, "?"))
	require.Len(s.t, r.events, 2)
	out, in := r.events[0], r.events[1]
	require.Equal(s.t, []uint32{ruleForBalancer, balancerPrefix, 80}, []uint32{out.Rule, out.DstIdentity, uint32(out.dport())})
	require.Equal(s.t, []uint32{2002, 8080}, []uint32{in.DstIdentity, uint32(in.dport())})

	s.drops(s.p(s.A, s.S).udp(2, 80, "?"), drop.Policy)
	s.drops(s.p(s.A, node).udp(3, 80, "?"), drop.Policy)
	s.drops(s.p(s.A, s.B).udp(1, 8080, "from the same port"), drop.Policy)
	s.drops(s.p(s.A, s.S).udp(1, 80, "from the same port"), drop.Policy)

	s.isolate(3, allowBalancer)
	s.becomes(s.p(s.B, s.A).udp(8080, 1, "!"), s.p(balancer, s.A).udp(80, 1, "!"))
	s.isolate(4, allowBalancer, denyBackend)
	s.drops(s.p(s.B, s.A).udp(8080, 1, "!"), drop.PolicyDeny)
	s.drops(s.p(s.A, balancer).tcp(4, 80, "S"), drop.PolicyDeny)
}

func translatesNodePortsOnlyAtNodes(s *balanced) {
	_, node := s.addresses()
	s.exposeAt(s.anyNode())

	s.becomes(s.p(s.A, node).tcp(1, 80, "S"), s.p(s.A, s.B).tcp(1, 8080, "S"))
	s.becomes(s.p(s.B, s.A).tcp(8080, 1, "SA"), s.p(node, s.A).tcp(80, 1, "SA"))
	s.becomes(s.p(s.A, s.far).tcp(2, 80, "S"), s.p(s.A, s.far).tcp(2, 80, "S"))

	// A node may give the number of a node port to a client that it masquerades.
	s.becomes(s.p(node, s.A).udp(80, 53, "?"), s.p(node, s.A).udp(80, 53, "?"))
	s.becomes(s.p(s.A, node).udp(53, 80, "!"), s.p(s.A, node).udp(53, 80, "!"))
}

func leavesOlderFlowsToKubeProxy(s *balanced) {
	balancer, _ := s.addresses()
	out, in := s.p(s.A, balancer), s.p(balancer, s.A)
	stays := func(packets ...packet) {
		s.t.Helper()
		for _, p := range packets {
			s.becomes(p, p)
		}
	}
	stays(out.tcp(1, 80, "S"), in.tcp(80, 1, "SA"), out.tcp(1, 80, "A"), out.udp(1, 80, "?"), in.udp(80, 1, "!"), out.udp(2, 80, "unanswered"))

	s.exposeAt(balancer)
	s.becomes(out.udp(2, 80, "?"), s.p(s.A, s.B).udp(2, 8080, "?"))
	s.isolate(2, allowBackend)
	stays(in.tcp(80, 1, "A"), out.tcp(1, 80, "A"), out.udp(1, 80, "?"))
	s.isolate(3, allowBalancer)
	stays(out.tcp(1, 80, "A"), in.udp(80, 1, "!"))
	s.isolate(4, allowBalancer, denyBackend)
	s.drops(out.tcp(1, 80, "A"), drop.PolicyDeny)

	s.isolate(5, allowBackend)
	for _, flags := range []string{"S", "A"} { // the next connection from that port is Weir's
		s.becomes(out.tcp(1, 80, flags), s.p(s.A, s.B).tcp(1, 8080, flags))
	}
}

func obeysSourceRanges(s *balanced) {
	balancer, node := s.addresses()
	family := netip.PrefixFrom(s.anyNode(), 0)
	port := uint16(0)
	for admitted, lists := range map[bool][][]netip.Prefix{
		true:  {{single(s.A)}, {family}, {single(s.A.Prev()), single(s.A), single(s.far)}, {netip.PrefixFrom(s.A, 24)}},
		false: {{}, {single(s.A.Prev())}, {single(s.A.Next())}, {single(s.A.Prev()), single(s.A.Next()), single(s.far)}},
	} {
		for _, clients := range lists {
			s.exposeAt(balancer, clients...)
			s.exposeAt(s.anyNode(), clients...)
			for _, called := range []netip.Addr{balancer, node} {
				if port++; admitted {
					s.becomes(s.p(s.A, called).tcp(port, 80, "S"), s.p(s.A, s.B).tcp(port, 8080, "S"))
				} else {
					s.drops(s.p(s.A, called).tcp(port, 80, "S"), drop.SourceRange)
				}
			}
		}
	}
}

func proxiesCalledAddresses(s *proxied) {
	balancer, _ := s.addresses()
	s.exposeAt(balancer)
	s.policy(s.a, true, redirect(egress, balancerPrefix, 300))

	require.Equal(s.t, s.ask("S").ip(s.t), s.send(s.p(s.A, balancer).tcp(1000, 80, "S")).frame[14:])
	require.EqualValues(s.t, balancerPrefix, s.row(s.A, s.B).ServerIdentity, "server names are checked against the called address")
	s.same(s.fromProxy(s.ask("S")), actRedirect, s.ask("S").frame(s.t))

	s.policy(s.a, true, redirect(egress, balancerPrefix, 300))
	s.toProxy(s.answer("SA"))
	s.same(s.fromProxy(s.answer("SA")), actRedirect, s.p(balancer, s.A).tcp(80, 1000, "SA").frame(s.t))
	otherPort := s.p(s.A, s.B).tcp(1001, 8080, "S")
	s.same(s.fromProxy(otherPort), actRedirect, otherPort.frame(s.t))
	s.drops(s.p(s.A, s.B).tcp(1002, 8080, "S"), drop.Policy)

	s.policy(s.a, true)
	require.Equal(s.t, drop.Policy, s.fromProxy(s.ask("A")).dropped())
}
