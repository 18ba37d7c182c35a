package bpf_test

import (
	"bytes"
	"net/netip"
	"testing"

	"github.com/gopacket/gopacket/layers"
	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/weirnet/weir/pkg/flow/drop"
	"github.com/weirnet/weir/pkg/maps/ctmap"
	"github.com/weirnet/weir/pkg/maps/flowmap"
	"github.com/weirnet/weir/pkg/maps/lbmap"
	"github.com/weirnet/weir/pkg/maps/podnamesmap"
	"github.com/weirnet/weir/pkg/maps/proxymap"
	"github.com/weirnet/weir/pkg/testutils"
)

const (
	proxyDevice   = 99
	orderRedirect = orderAllow + 1<<32
)

// proxied is a node with L7 rules. The test plays the proxy.
type proxied struct {
	*balanced
	revision uint32
}

func redirect(direction uint8, identity uint32, set uint16) line {
	return line{direction: direction, identity: identity, order: orderRedirect, rule: 7, deny: true, l7: set}
}

// policy gives a pod these lines, and a default for all other flows.
func (s *proxied) policy(e *endpoint, deny bool, lines ...line) {
	s.revision++
	s.fill(e.id, append(defaults(deny, 101), lines...)...)
	s.apply(e, e.id, s.revision)
}

// toProxy checks that a packet is redirected unchanged. A hop to a pod would change its TTL.
func (s *proxied) toProxy(p packet) result {
	s.t.Helper()
	r := s.send(p)
	require.Equal(s.t, drop.Forwarded, r.dropped())
	require.EqualValues(s.t, actRedirect, r.act)
	require.Equal(s.t, p.ip(s.t), r.frame[14:])
	return r
}

func (s *proxied) fromProxy(p packet) result {
	return s.run(s.coll.Programs["weir_from_proxy"], p.frame(s.t), proxyDevice)
}

// through checks that a packet reaches the proxy, and that the proxy can send it on.
func (s *proxied) through(p packet) {
	s.t.Helper()
	s.toProxy(p)
	r, act := s.fromProxy(p), uint32(actOK)
	if s.pod(p.dst) != nil {
		act = actRedirect
	}
	s.same(r, act, p.frame(s.t))
}

func (s *proxied) direct(p packet) result { s.t.Helper(); return s.becomes(p, p) }

// ask and answer are segments between port 1000 of a and port 8080 of b.
func (s *proxied) ask(flags string) packet    { return s.p(s.A, s.B).tcp(1000, 8080, flags) }
func (s *proxied) answer(flags string) packet { return s.p(s.B, s.A).tcp(8080, 1000, flags) }

func (s *proxied) row(client, server netip.Addr) flowmap.Row {
	s.t.Helper()
	row, found, err := flowmap.New(s.coll.Maps[flowmap.Name]).Get(netip.AddrPortFrom(client, 1000), netip.AddrPortFrom(server, 8080), unix.IPPROTO_TCP)
	require.NoError(s.t, err)
	require.True(s.t, found)
	return row
}

func (s *proxied) evict(name string, chosen func(key []byte) bool) (evicted int) {
	var keys [][]byte
	var key, value []byte
	for it := s.coll.Maps[name].Iterate(); it.Next(&key, &value); {
		if chosen(key) {
			keys = append(keys, bytes.Clone(key))
		}
	}
	for _, k := range keys {
		require.NoError(s.t, s.coll.Maps[name].Delete(k))
	}
	return len(keys)
}

// evictLeg evicts a leg of a flow that found no room for backups.
func (s *proxied) evictLeg(leg ctmap.Leg) int {
	s.empty(s.backups)
	return s.evict(pick(s.A, ctmap.Name4, ctmap.Name6), func(key []byte) bool { return key[len(key)-3] == byte(leg) })
}

func anyKey([]byte) bool { return true }

// listen opens the proxy's listeners until the test ends. They get no packet.
func (s *proxied) listen() {
	testutils.NewNetns(s.t).Do(s.t, func() {
		for _, kind := range []int{unix.SOCK_STREAM, unix.SOCK_DGRAM} {
			fd, err := unix.Socket(unix.AF_INET, kind|unix.SOCK_CLOEXEC, 0)
			require.NoError(s.t, err)
			s.t.Cleanup(func() { unix.Close(fd) })
			require.NoError(s.t, unix.Bind(fd, &unix.SockaddrInet4{}))
			if kind == unix.SOCK_STREAM {
				require.NoError(s.t, unix.Listen(fd, 1))
			}
			require.NoError(s.t, proxymap.New(s.coll.Maps).Put(kind == unix.SOCK_DGRAM, s.f == v6, fd))
		}
	})
}

func TestRedirects(t *testing.T) {
	testutils.Kernel(t, testutils.Tool("clang-19"))
	n := newNode(t, "proxy")
	a, b := n.add(10, 1001, 0, "10.0.0.1", "fd00::1"), n.add(20, 2002, 77, "10.0.0.2", "fd00::2")
	require.NoError(t, proxymap.New(n.coll.Maps).SetDevice(proxyDevice))
	lb, err := lbmap.New(n.coll.Maps, 64)
	require.NoError(t, err)
	for name, run := range map[string]func(*proxied){
		"both legs pass the proxy":                passesBothLegs,
		"the sets of identity and prefix meet":    joinsPlanes,
		"random rules get the sets of Decide":     findsTheResolversSets,
		"the proxy passes nothing that is denied": judgesTheServerLeg,
		"trap 5 an eviction opens no direct way":  survivesEvictions,
		"a stray answer opens no direct way":      dropsStrayAnswers,
		"flows change between direct and proxied": switchesFlows,
		"a missing proxy refuses":                 refusesWithoutProxy,
		"ICMP errors reach the proxy":             redirectsErrors,
		"the proxy's answers get the frontend":    proxiesServices,
		"both legs know the called address":       proxiesCalledAddresses,
		"a flow outlives its name but no rule":    followsNames,
		"the names of one pod":                    followsNamesOfOnePod,
	} {
		t.Run(name, func(t *testing.T) {
			both(t, func(t *testing.T, f family) {
				n.t = t
				n.forget()
				s := &proxied{balanced: &balanced{node: n, t: t, f: f, lb: lb, a: a, b: b, A: a.addr(f), B: b.addr(f), far: outside(f)}}
				s.evict(flowmap.Name, anyKey)
				s.evict(podnamesmap.Name, anyKey)
				s.listen()
				s.policy(a, false, redirect(egress, 0, 300))
				s.policy(b, false)
				run(s)
			})
		})
	}
}

func passesBothLegs(s *proxied) {
	s.policy(s.b, false, redirect(ingress, 0, 301))
	r := s.toProxy(s.ask("S"))
	require.Len(s.t, r.events, 2)
	require.EqualValues(s.t, 301, r.events[1].L7)
	require.NotZero(s.t, r.events[1].Flags&eventProxied)
	require.Empty(s.t, s.fromProxy(s.ask("S")).events, "the server leg is no second flow")
	require.Equal(s.t, flowmap.Row{ClientIdentity: 1001, ServerIdentity: 2002,
		Egress: flowmap.Side{Endpoint: 10, Sets: [2]uint16{300}}, Ingress: flowmap.Side{Endpoint: 20, Sets: [2]uint16{301}}}, s.row(s.A, s.B))
	for _, ends := range [][2]netip.Addr{{s.A, s.B}, {s.A, s.far}, {s.far, s.B}} {
		there, back := s.p(ends[0], ends[1]), s.p(ends[1], ends[0])
		for _, flags := range [][2]string{{"S", "SA"}, {"A", "A"}, {"FA", "FA"}, {"S", "SA"}} {
			s.through(there.tcp(1000, 8080, flags[0]))
			s.through(back.tcp(8080, 1000, flags[1]))
		}
		s.through(there.udp(1000, 53, "query"))
		s.through(back.udp(53, 1000, "answer"))
	}
	require.Zero(s.t, s.evictLeg(ctmap.Direct), "programs without L7 would pass these flows")
}

func joinsPlanes(s *proxied) {
	for want, other := range map[uint16]line{
		301:    redirect(egress, 77, 301),
		0xffff: {direction: egress, identity: 77, order: orderAllow},
		0:      {direction: egress, identity: 77, order: orderAllow - 1<<40},
	} {
		s.policy(s.a, true, redirect(egress, 2002, 300), other)
		s.toProxy(s.ask("A"))
		require.Equal(s.t, [2]uint16{300, want}, s.row(s.A, s.B).Egress.Sets)
	}
}

func judgesTheServerLeg(s *proxied) {
	s.direct(s.p(s.B, s.A).tcp(8080, 1002, "S"))
	s.policy(s.a, true, redirect(egress, 2002, 300))
	require.Equal(s.t, drop.Policy, s.fromProxy(s.p(s.A, s.far).tcp(1000, 8080, "S")).dropped())
	require.Equal(s.t, drop.ProxyLegLost, s.fromProxy(s.p(s.far.Next(), s.far).tcp(1000, 8080, "S")).dropped())
	require.Equal(s.t, drop.ProxyPortBusy, s.fromProxy(s.p(s.A, s.B).tcp(1002, 8080, "S")).dropped())
	require.Equal(s.t, drop.Forwarded, s.fromProxy(s.p(s.A, s.B).tcp(1001, 8080, "S")).dropped())
	s.toProxy(s.p(s.B, s.A).tcp(8080, 1001, "SA"))
	s.toProxy(s.p(s.A, s.B).tcp(1001, 8080, "A")) // the pod cannot use the proxy's leg

	s.through(s.ask("S"))
	s.policy(s.b, true)
	for _, p := range []packet{s.answer("A"), s.ask("A"), s.ask("S")} {
		require.Equal(s.t, drop.Policy, s.fromProxy(p).dropped())
		s.drops(p, drop.Policy)
	}
	require.True(s.t, s.row(s.A, s.B).Denied)
	require.EqualValues(s.t, eventProxied|eventUpstream, s.fromProxy(s.p(s.A, s.far).tcp(1000, 8080, "S")).events[0].Flags)
}

func survivesEvictions(s *proxied) {
	for _, flags := range [][2]string{{"S", "SA"}, {"A", "A"}, {"FA", "A"}} {
		ask, answer := s.ask(flags[0]), s.answer(flags[1])
		s.through(ask)
		for _, p := range []packet{ask, answer} {
			require.Equal(s.t, 1, s.evictLeg(ctmap.Server))
			s.through(p)
		}
		require.Equal(s.t, 1, s.evictLeg(ctmap.Client))
		s.toProxy(answer)
		require.Equal(s.t, drop.ProxyLegLost, s.fromProxy(answer).dropped())
		s.through(ask)
		s.through(answer)
		require.Equal(s.t, 1, s.evict(flowmap.Name, anyKey))
		s.through(ask)
		require.EqualValues(s.t, 300, s.row(s.A, s.B).Egress.Sets[0])
	}
}

// A client can flood the table until both legs are evicted. If the server's next packet opened
// a flow, the client's requests would pass as its replies.
func dropsStrayAnswers(s *proxied) {
	check := func(client, server netip.Addr) {
		s.t.Helper()
		s.forget()
		there, back := s.p(client, server), s.p(server, client)
		s.drops(back.tcp(8080, 1000, "SA"), drop.ProxyLegLost)
		for _, pair := range [][2]packet{{there.tcp(1000, 8080, "A"), back.tcp(8080, 1000, "A")}, {there.udp(1000, 53, "q"), back.udp(53, 1000, "r")}} {
			s.drops(pair[1], drop.ProxyLegLost)
			s.through(pair[0])
			s.through(pair[1])
		}
		s.direct(back.tcp(8080, 1001, "S"))
	}
	check(s.A, s.B)
	check(s.A, s.far)

	s.name(s.far, 500, 3600)
	s.policy(s.a, false, redirect(egress, 500, 300))
	check(s.A, s.far)
	s.direct(s.answer("A")) // no L7 rule applies to this one

	s.policy(s.b, false, redirect(ingress, 0, 301))
	check(s.A, s.B)
	check(s.far, s.B)
}

func switchesFlows(s *proxied) {
	query, reply := s.p(s.A, s.B).udp(1000, 53, "q"), s.p(s.B, s.A).udp(53, 1000, "r")
	s.through(s.ask("S"))
	s.through(query)
	s.policy(s.a, false)
	s.through(reply)
	s.direct(query)
	s.through(s.ask("FA"))
	require.Zero(s.t, s.row(s.A, s.B).Egress.Sets)
	s.direct(s.ask("S"))
	s.direct(s.answer("SA"))

	s.policy(s.b, false, redirect(ingress, 0, 301))
	s.direct(reply)
	s.through(query)
	late, reset := s.ask("A"), s.ask("R")
	late.l4.(*layers.TCP).Seq, late.body = 4711, []byte("GET /forbidden")
	reset.l4.(*layers.TCP).Seq, reset.l4.(*layers.TCP).Window = 4711, 0
	r := s.send(late)
	require.Equal(s.t, drop.ProxyLate, r.dropped())
	require.Equal(s.t, reset.ip(s.t)[:pick(s.A, 40, 60)], r.frame[14:])
	s.toProxy(late)
}

func refusesWithoutProxy(s *proxied) {
	for _, slot := range pick(s.A, []uint32{0, 2}, []uint32{1, 3}) {
		require.NoError(s.t, s.coll.Maps[proxymap.ListenersName].Delete(slot))
	}
	query, reset := s.p(s.A, s.B).udp(1000, 53, "q"), s.answer("RA")
	reset.l4.(*layers.TCP).Ack, reset.l4.(*layers.TCP).Window = 1, 0
	for _, pair := range [][2]packet{{s.ask("S"), reset}, {query, s.unreachable(s.B, query)}} {
		r := s.send(pair[0])
		require.Equal(s.t, drop.ProxyDown, r.dropped())
		require.Zero(s.t, r.events[len(r.events)-1].Rule, "no rule has denied it")
		require.Equal(s.t, pair[1].frame(s.t)[14:len(r.frame)], r.frame[14:])
		s.same(s.fromProxy(pair[1]), actRedirect, pair[1].frame(s.t))
	}
}

func redirectsErrors(s *proxied) {
	query, router := s.p(s.A, s.far).udp(1000, 53, "q"), s.far.Next()
	s.drops(s.unreachable(router, query), drop.ICMPUnrelated)
	s.through(query)
	s.toProxy(s.unreachable(router, query))
	s.toProxy(s.unreachable(s.A, s.p(s.far, s.A).udp(53, 1000, "r")))
	s.drops(s.unreachable(s.B, query), drop.ICMPUnrelated) // a pod is no router
}

func proxiesServices(s *proxied) {
	frontend := mustAddr(pick(s.A, "10.96.0.10", "fd00:96::10"))
	s.serve(frontend, 0, s.B)
	require.Equal(s.t, s.ask("S").ip(s.t), s.send(s.p(s.A, frontend).tcp(1000, 80, "S")).frame[14:])
	s.same(s.fromProxy(s.ask("S")), actRedirect, s.ask("S").frame(s.t))
	s.toProxy(s.answer("SA"))
	s.same(s.fromProxy(s.answer("SA")), actRedirect, s.p(frontend, s.A).tcp(80, 1000, "SA").frame(s.t))
}

// name gives an address the identity of its DNS names for the pod a. The programs' clock is coarse, so it ends a little earlier.
func (s *proxied) name(a netip.Addr, identity, seconds uint32) {
	entry := podnamesmap.Entry{Identity: identity, Expires: podnamesmap.Now() + seconds - 2}
	require.NoError(s.t, s.coll.Maps[podnamesmap.Name].Put(podnamesmap.NewKey(uint16(s.a.id), s.a.ifindex, a), entry))
}

func followsNames(s *proxied) {
	allow := func(identity uint32) line {
		return line{direction: egress, identity: identity, order: orderAllow, rule: 9}
	}
	out := s.p(s.A, s.far)
	s.policy(s.a, true, allow(500), line{direction: ingress, identity: 500, order: orderAllow})
	s.drops(out.tcp(1000, 443, "S"), drop.Policy)
	s.name(s.far, 500, 3600)
	s.name(s.B, 500, 3600)
	s.drops(s.ask("S"), drop.Policy)                       // B21: a pod keeps its identity
	s.drops(s.p(s.far, s.A).tcp(1, 443, "S"), drop.Policy) // and so does a client
	require.EqualValues(s.t, 500, s.direct(out.tcp(1000, 443, "S")).events[0].DstIdentity)

	for _, e := range [][2]uint32{{500, 0}, {501, 3600}} { // the name expires; another one gets the address
		s.name(s.far, e[0], e[1])
		s.policy(s.a, true, allow(500))
		s.direct(s.p(s.far, s.A).tcp(443, 1000, "A"))
		s.drops(out.tcp(1001, 443, "S"), drop.Policy)
	}
	s.policy(s.a, true, allow(501))
	s.direct(out.tcp(1000, 443, "A"))
	s.policy(s.a, true)
	s.drops(out.tcp(1000, 443, "A"), drop.Policy)

	s.policy(s.a, false, redirect(egress, 501, 300))
	s.through(out.tcp(1002, 80, "S")) // the fast path would see the world
	blocked := s.far.Prev()
	s.know(netip.PrefixFrom(blocked, blocked.BitLen()).String(), 88, 88)
	s.name(blocked, 501, 3600)
	s.policy(s.a, true, allow(501), line{direction: egress, identity: 88, order: orderDeny, deny: true})
	s.drops(s.p(s.A, blocked).tcp(1000, 443, "S"), drop.PolicyDeny)
}

// This makes upgrades and downgrades safe, and the time before the L7 programs are loaded.
func TestProgramsWithoutL7DenyARedirect(t *testing.T) {
	testutils.Kernel(t, testutils.Tool("clang-19"))
	n, a, b := openPair(t)
	n.fill(9, redirect(ingress, 0, 300))
	n.apply(b, 9, 2)
	for range 2 { // a pod's first packet never takes the fast path
		require.Equal(t, drop.PolicyDeny, n.from(a, between(a, a.v4, b.v4).tcp(1000, 80, "S").frame(t)).dropped())
	}
}
