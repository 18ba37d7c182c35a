package bpf_test

import (
	"bytes"
	"encoding/binary"
	"net/netip"
	"slices"
	"testing"

	"github.com/cilium/ebpf"
	"github.com/gopacket/gopacket/layers"
	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/bpf"
	"github.com/weirnet/weir/pkg/flow/drop"
	"github.com/weirnet/weir/pkg/maps/lbmap"
	policytypes "github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/pkg/types"
	"github.com/weirnet/weir/pkg/workload"
)

// balanced is a node with the client a, and a Service whose port 80 leads to port 8080 of b.
type balanced struct {
	*node
	t       *testing.T
	f       family
	lb      *lbmap.Maps
	a, b, c *endpoint
	// Addresses of the three pods, the Service, a second Service, and a host outside.
	A, B, C, S, S2, far netip.Addr
}

func (s *balanced) serve(frontend netip.Addr, affinity uint32, backends ...netip.Addr) {
	var list []netip.AddrPort
	for _, b := range backends {
		list = append(list, netip.AddrPortFrom(b, 8080))
	}
	for _, proto := range []types.Proto{types.ProtoTCP, types.ProtoUDP} {
		require.NoError(s.t, s.lb.Set("x/web", workload.Frontend{Addr: netip.AddrPortFrom(frontend, 80), Proto: proto}, list, affinity))
	}
}

// pod returns the pod with an address, or nil.
func (s *balanced) pod(a netip.Addr) *endpoint {
	return map[netip.Addr]*endpoint{s.A: s.a, s.B: s.b, s.C: s.c}[a]
}

func (s *balanced) p(src, dst netip.Addr) packet { return between(s.pod(src), src, dst) }

// sendFrame runs a frame of p on the hook of its source, or on that of its destination if it
// comes from outside.
func (s *balanced) sendFrame(p packet, frame []byte) result {
	if e := s.pod(p.src); e != nil {
		return s.from(e, frame)
	}
	return s.via(s.pod(p.dst), 7, frame)
}

func (s *balanced) send(p packet) result { return s.sendFrame(p, p.frame(s.t)) }

// same compares all bytes from the network header on, and so all checksums.
func (s *balanced) same(r result, act uint32, want []byte) {
	s.t.Helper()
	require.Equal(s.t, drop.Forwarded, r.dropped())
	require.Equal(s.t, act, r.act)
	if act == actRedirect && s.f == v6 {
		want[14+7]--
	} else if act == actRedirect {
		want[14+8]--
		clear(want[24:26])
		binary.BigEndian.PutUint16(want[24:], ^uint16(sum16(0, want[14:14+4*(want[14]&15)])))
	}
	require.Equal(s.t, want[14:], r.frame[14:])
}

func (s *balanced) way(in, out packet) uint32 {
	if s.pod(in.src) != nil && s.pod(out.dst) != nil {
		return actRedirect
	}
	return actOK
}

func (s *balanced) becomes(in, out packet) result {
	s.t.Helper()
	r := s.send(in)
	s.same(r, s.way(in, out), out.frame(s.t))
	return r
}

func (s *balanced) drops(p packet, reason drop.Reason) {
	s.t.Helper()
	r := s.send(p)
	require.Equal(s.t, reason, r.dropped())
	require.EqualValues(s.t, actShot, r.act)
}

// backendOf sends a packet and returns its new destination.
func (s *balanced) backendOf(p packet) netip.Addr {
	s.t.Helper()
	r := s.send(p)
	require.Equal(s.t, drop.Forwarded, r.dropped())
	a, _ := netip.AddrFromSlice(pick(p.src, r.frame[30:34], r.frame[38:54]))
	return a
}

// unreachable is the error "port unreachable" with the first 8 bytes of a packet's transport header.
func (s *balanced) unreachable(from netip.Addr, about packet) packet {
	m := append([]byte{pick[byte](from, 3, 1), pick[byte](from, 3, 4), 7: 0}, about.ip(s.t)[:pick(from, 28, 48)]...)
	binary.BigEndian.PutUint16(m[2:], pick(from, ^uint16(sum16(0, m)), checksum6(from, about.src, 58, m)))
	return s.p(from, about.src).raw(pick(from, layers.IPProtocolICMPv4, layers.IPProtocolICMPv6), m)
}

// seenAs is the source that a backend sees of the client.
func (s *balanced) seenAs(backend netip.Addr) netip.Addr {
	if backend == s.A {
		return mustAddr(pick(s.A, "169.254.42.1", "fd57:6569:72::1"))
	}
	return s.A
}

// eachBackend serves by a local pod, by a host outside, and by the client itself (B23).
func (s *balanced) eachBackend(run func(backend, client netip.Addr, port uint16)) {
	for i, backend := range []netip.Addr{s.B, s.far, s.A} {
		s.serve(s.S, 0, backend)
		run(backend, s.seenAs(backend), 40000+uint16(i))
	}
}

func TestServices(t *testing.T) {
	testutils.Kernel(t, testutils.Tool("clang-19"))
	n, a, b := openPair(t)
	c := n.add(30, 3003, 0, "10.0.0.3", "fd00::3")
	lb, err := lbmap.New(n.coll.Maps, 4096)
	require.NoError(t, err)
	for name, run := range map[string]func(*balanced){
		"both directions are translated":           translates,
		"B08 policy and events see the backend":    judgesTheBackend,
		"fragments follow the first one":           translatesFragments,
		"ICMP errors are translated both ways":     translatesErrors,
		"a port without backends is refused":       refuses,
		"deny-response answers as the frontend":    rejects,
		"T11 UDP leaves a backend and TCP stays":   leavesRemovedBackends,
		"flows spread and keep their backends":     spreads,
		"affinity keeps a client with its backend": keepsAffinity,
		"two flows never share a tuple":            avoidsCollisions,
		"nobody forges the frontend":               forgesNothing,
		"flows may be older than the Service":      meetsOlderFlows,
		"a late UDP reply breaks no later query":   survivesLateReplies,
		"a stale translation passes no policy":     judgesStaleFlows,
		"SCTP keeps its ports and its CRC":         translatesSCTP,
		"B23 only ordered tiers stop a hairpin":    judgesHairpins,
		"a flood of hairpins evicts no other flow": survivesHairpinFloods,
		"a rule may allow the called address":      asksForTheCalledAddress,
		"node ports are at every node":             translatesNodePortsOnlyAtNodes,
		"flows through kube-proxy go on":           leavesOlderFlowsToKubeProxy,
		"source ranges hold for pods":              obeysSourceRanges,
		"established flows survive their eviction": restoresEstablishedFlows,
		"so do half-closed ones":                   restoresHalfClosedFlows,
		"so does an affinity":                      restoresAffinity,
		"an evicted flow keeps port and policy":    judgesRestoredFlows,
		"only open flows have backups":             backsUpOnlyOpenFlows,
		"a full table keeps its newest flows":      keepsNewFlowsUntilTheirAnswer,
	} {
		t.Run(name, func(t *testing.T) {
			both(t, func(t *testing.T, f family) {
				n.t = t
				n.forget()
				for _, old := range lb.Frontends() {
					require.NoError(t, lb.Delete(old))
				}
				require.NoError(t, lb.Sweep())
				for _, e := range []*endpoint{a, b, c} {
					n.apply(e, slotAllow, 1)
					n.newShares(e)
				}
				frontend := mustAddr(pick(a.addr(f), "10.96.0.10", "fd00:96::10"))
				s := &balanced{n, t, f, lb, a, b, c, a.addr(f), b.addr(f), c.addr(f), frontend, frontend.Next(), outside(f)}
				s.serve(s.S, 0, s.B)
				run(s)
			})
		})
	}
}

func translates(s *balanced) {
	s.eachBackend(func(backend, client netip.Addr, port uint16) {
		for i, flags := range [][2]string{{"S", "SA"}, {"A", "A"}, {"A", "A"}, {"FA", "FA"}, {"S", "SA"}} {
			s.becomes(s.p(s.A, s.S).tcp(port, 80, flags[0]), s.p(client, backend).tcp(port, 8080, flags[0]))
			s.becomes(s.p(s.A, s.S).udp(port, 80, "ask"), s.p(client, backend).udp(port, 8080, "ask"))
			if i == 2 { // the replies are judged again
				s.apply(s.a, slotAllow, uint32(port))
			}
			s.becomes(s.p(backend, client).tcp(8080, port, flags[1]), s.p(s.S, s.A).tcp(80, port, flags[1]))
			s.becomes(s.p(backend, client).udp(8080, port, "answer"), s.p(s.S, s.A).udp(80, port, "answer"))
		}
	})
	s.serve(s.S, 0, s.B)
	in, out := s.p(s.A, s.S).tcp(1, 80, "S"), s.p(s.A, s.B).tcp(1, 8080, "S")
	if s.f == v6 {
		options := []byte{6, 0, 1, 4, 0, 0, 0, 0}
		s.becomes(in.extended(s.t, 60, options), out.extended(s.t, 60, options))
		return
	}
	in.options = []layers.IPv4Option{{OptionType: 148, OptionLength: 4, OptionData: []byte{0, 0}}}
	out.options = in.options
	s.becomes(in, out)
	// UDP without a checksum gets none.
	s.becomes(s.p(s.A, s.S).raw(17, []byte{0, 1, 0, 80, 0, 8, 0, 0}), s.p(s.A, s.B).raw(17, []byte{0, 1, 8080 >> 8, 8080 & 255, 0, 8, 0, 0}))
}

func translatesSCTP(s *balanced) {
	set := func(backends ...netip.AddrPort) error {
		return s.lb.Set("x/web", workload.Frontend{Addr: netip.AddrPortFrom(s.S, 80), Proto: types.ProtoSCTP}, backends, 0)
	}
	require.ErrorContains(s.t, set(netip.AddrPortFrom(s.B, 81)), "another port")
	s.eachBackend(func(backend, client netip.Addr, port uint16) {
		require.NoError(s.t, set(netip.AddrPortFrom(backend, 80)))
		s.becomes(s.p(s.A, s.S).sctp(port, 80), s.p(client, backend).sctp(port, 80))
		s.becomes(s.p(backend, client).sctp(80, port), s.p(s.S, s.A).sctp(80, port))
	})
	require.NoError(s.t, set())
	s.drops(s.p(s.A, s.S).sctp(1, 80), drop.NoServiceBackend)
}

func judgesTheBackend(s *balanced) {
	const slotBackend, slotFrontend = 20, 21
	s.fill(slotBackend, append(defaults(true, 201), line{identity: s.b.identity, direction: egress, proto: 6, port: 8080, bits: 16, order: orderAllow, rule: 7})...)
	s.fill(slotFrontend, append(defaults(true, 201), line{direction: egress, proto: 6, port: 80, bits: 16, order: orderAllow, rule: 8})...)
	syn := s.p(s.A, s.S).tcp(1, 80, "S")
	s.apply(s.a, slotFrontend, 2)
	s.drops(syn, drop.Policy)
	require.Empty(s.t, s.translations(), "a denied flow takes no room")
	s.apply(s.a, slotBackend, 3)
	r := s.becomes(syn, s.p(s.A, s.B).tcp(1, 8080, "S"))
	expect(s.t, r, actRedirect, told{eventVerdict, egress, 0, s.a.id, 7}, told{eventVerdict, ingress, 0, s.b.id, 101})
	for _, e := range r.events {
		require.True(s.t, e.dport() == 8080 && e.DstIdentity == s.b.identity && bytes.HasPrefix(e.DAddr[:], s.B.AsSlice()), "%+v", e)
	}
	s.apply(s.b, slotDeny, 4)
	s.drops(s.p(s.A, s.S).tcp(1, 80, "A"), drop.Policy)
	s.drops(s.p(s.B, s.A).tcp(8080, 1, "A"), drop.Policy)
	s.drops(s.p(s.A, s.S).tcp(2, 80, "S"), drop.Policy)
	s.becomes(s.p(s.B, s.S).tcp(1, 80, "S"), s.p(s.seenAs(s.A), s.B).tcp(1, 8080, "S")) // B23
}

func judgesHairpins(s *balanced) {
	s.serve(s.S, 0, s.A)
	request, reply := s.p(s.A, s.S).tcp(1, 80, "A"), s.p(s.A, s.seenAs(s.A)).tcp(8080, 1, "A")
	s.backendOf(request)
	const slot = 22
	for tier, want := range map[policytypes.Tier]drop.Reason{policytypes.TierAdmin: drop.PolicyDeny, policytypes.TierNormal: drop.Forwarded, policytypes.TierBaseline: drop.PolicyDeny} {
		for _, l := range []line{{direction: egress}, {direction: ingress}} {
			l.identity, l.proto, l.port, l.bits, l.deny, l.rule = s.a.identity, 6, 8080, 16, true, 9
			l.order = uint64(policytypes.MakePrecedence(tier, 1000, policytypes.ClassOrdered)) << 32
			s.fill(slot, append(defaults(true, 201), l)...)
			s.apply(s.a, slot, 2)
			require.Equal(s.t, want, s.send(request).dropped(), tier)
			require.Equal(s.t, want, s.send(reply).dropped(), tier)
			s.backendOf(s.p(s.A, s.S).udp(1, 80, "no rule names this port"))
		}
	}
}

func survivesHairpinFloods(s *balanced) {
	s.backendOf(s.p(s.A, s.S).tcp(1, 80, "S"))
	for port := range uint16(100) {
		require.Equal(s.t, s.B, s.backendOf(s.p(s.B, s.S).udp(port+1, 80, "flood")))
	}
	require.Len(s.t, s.translations(), 2, "only the flow of a takes room")
	for _, backend := range []netip.Addr{s.B, s.A, s.C, s.A} { // one flow moves between the tables
		s.serve(s.S, 0, backend)
		require.Equal(s.t, backend, s.backendOf(s.p(s.A, s.S).udp(1, 80, "q")))
		s.becomes(s.p(backend, s.seenAs(backend)).udp(8080, 1, "r"), s.p(s.S, s.A).udp(80, 1, "r"))
	}
}

func translatesFragments(s *balanced) {
	body := string(bytes.Repeat([]byte("fragment"), 20))
	s.eachBackend(func(backend, client netip.Addr, port uint16) {
		for _, p := range [][2]packet{
			{s.p(s.A, s.S).udp(port, 80, body), s.p(client, backend).udp(port, 8080, body)},
			{s.p(backend, client).udp(8080, port, body), s.p(s.S, s.A).udp(80, port, body)},
		} {
			want := fragments(s.t, p[1], port, 48, 48)
			for i, frame := range fragments(s.t, p[0], port, 48, 48) {
				s.same(s.sendFrame(p[0], frame), s.way(p[0], p[1]), want[i])
			}
		}
	})
}

func translatesErrors(s *balanced) {
	s.eachBackend(func(backend, client netip.Addr, port uint16) {
		sent, arrived := s.p(s.A, s.S).tcp(port, 80, "S"), s.p(client, backend).tcp(port, 8080, "S")
		s.becomes(sent, arrived)
		errs := [][2]packet{
			{s.unreachable(backend, arrived), s.unreachable(s.S, sent)},
			{s.unreachable(s.A, s.p(s.S, s.A).tcp(80, port, "SA")), s.unreachable(client, s.p(backend, client).tcp(8080, port, "SA"))},
		}
		if router := s.far.Next(); backend == s.far {
			errs = append(errs, [2]packet{s.unreachable(router, arrived), s.unreachable(router, sent)})
		}
		for i, e := range errs {
			s.becomes(e[0], e[1])
			s.apply(s.a, slotAllow, uint32(port)*4+uint32(i)) // the flow is judged again
			s.becomes(e[0], e[1])
		}
	})
}

func refuses(s *balanced) {
	s.serve(s.S, 0)
	reset, query := s.p(s.S, s.A).tcp(80, 1, "RA"), s.p(s.A, s.S).udp(1, 80, "a question")
	reset.l4.(*layers.TCP).Ack, reset.l4.(*layers.TCP).Window = 1, 0
	for _, p := range [][2]packet{{s.p(s.A, s.S).tcp(1, 80, "S"), reset}, {query, s.unreachable(s.S, query)}} {
		r := s.send(p[0])
		expect(s.t, r, actRedirect, told{eventDrop, egress, drop.NoServiceBackend, s.a.id, 0})
		p[1].srcMAC, p[1].dstMAC = gatewayMAC, s.a.mac
		require.Equal(s.t, p[1].frame(s.t), append(r.frame, make([]byte, max(0, 60-len(r.frame)))...))
	}
	s.drops(s.p(s.A, s.S).tcp(1, 80, "R"), drop.NoServiceBackend)
}

func leavesRemovedBackends(s *balanced) {
	query := s.p(s.A, s.S).udp(1, 80, "q")
	require.Equal(s.t, s.B, s.backendOf(query))
	require.Equal(s.t, s.B, s.backendOf(s.p(s.A, s.S).tcp(1, 80, "S")))
	s.serve(s.S, 0)
	require.Equal(s.t, drop.NoServiceBackend, s.send(query).dropped())
	require.Equal(s.t, s.B, s.backendOf(s.p(s.A, s.S).tcp(1, 80, "A")))
	s.serve(s.S, 0, s.C)
	require.Equal(s.t, s.C, s.backendOf(query))
	require.Equal(s.t, s.B, s.backendOf(s.p(s.A, s.S).tcp(1, 80, "FA")))
	require.Equal(s.t, s.C, s.backendOf(s.p(s.A, s.S).tcp(1, 80, "S")))
	late := s.p(s.B, s.A).udp(8080, 1, "late")
	s.becomes(late, late)
	require.NoError(s.t, s.lb.Delete(workload.Frontend{Addr: netip.AddrPortFrom(s.S, 80), Proto: types.ProtoUDP}))
	s.becomes(query, query)

	require.NoError(s.t, s.lb.Delete(workload.Frontend{Addr: netip.AddrPortFrom(s.S, 80), Proto: types.ProtoTCP}))
	require.Equal(s.t, s.C, s.backendOf(s.p(s.A, s.S).tcp(1, 80, "A")), "a connection outlives its frontend")
	for _, flags := range []string{"S", "A"} {
		s.becomes(s.p(s.A, s.S).tcp(1, 80, flags), s.p(s.A, s.S).tcp(1, 80, flags))
	}
}

func (s *balanced) hosts(n int) (out []netip.Addr) {
	for a := s.far; len(out) < n; a = a.Next() {
		out = append(out, a)
	}
	return out
}

func spreads(s *balanced) {
	round := func() (out []netip.Addr) {
		for port := range uint16(200) {
			out = append(out, s.backendOf(s.p(s.A, s.S).udp(40000+2*port, 80, "q")))
		}
		return out
	}
	all := s.hosts(300)
	few := []netip.Addr{all[0], all[77], all[256], all[299]}
	s.serve(s.S, 0, few...)
	first, counts := round(), map[netip.Addr]int{}
	for _, a := range first {
		counts[a]++
	}
	for _, a := range few {
		require.InDelta(s.t, 50, counts[a], 20)
	}
	for key := range s.translations() {
		require.NoError(s.t, s.table().Delete(key))
	}
	require.Equal(s.t, first, round(), "after they were pushed out of the table")
	s.serve(s.S, 0, all...)
	require.Equal(s.t, first, round(), "with more backends")
}

func keepsAffinity(s *balanced) {
	port := uint16(1)
	reached := func() (out []netip.Addr) {
		for range 20 {
			port++
			out = append(out, s.backendOf(s.p(s.A, s.S).tcp(port, 80, "S")))
		}
		return slices.Compact(out)
	}
	s.serve(s.S, 5, s.B)
	require.Equal(s.t, []netip.Addr{s.B}, reached())
	s.serve(s.S, 5, append(s.hosts(100), s.B)...)
	require.Equal(s.t, []netip.Addr{s.B}, reached())
	s.serve(s.S, 5, s.hosts(100)...)
	next := reached()
	require.Len(s.t, next, 1)
	require.NotEqual(s.t, s.B, next[0])
	for key, value := range s.translations() {
		clear(value[20:]) // last used at the boot
		require.NoError(s.t, s.table().Put(key, value))
	}
	require.NotEqual(s.t, next, reached())
}

// sourcePortOf sends a packet and returns the source port that its backend sees.
func (s *balanced) sourcePortOf(p packet) uint16 {
	s.t.Helper()
	r := s.send(p)
	require.Equal(s.t, drop.Forwarded, r.dropped())
	return binary.BigEndian.Uint16(r.frame[pick(p.src, 34, 54):])
}

func avoidsCollisions(s *balanced) {
	s.eachBackend(func(backend, client netip.Addr, port uint16) {
		s.serve(s.S2, 0, backend)
		orders := [][]netip.Addr{{s.S, s.S2, backend}, {backend, s.S, s.S2}}
		if backend == s.A {
			orders = [][]netip.Addr{{s.S, s.S2}}
		}
		portOf := map[netip.Addr]uint16{s.S: 80, s.S2: 80, backend: 8080}
		for _, order := range orders {
			port += 100
			var tcp, udp []uint16
			for _, to := range order {
				tcp = append(tcp, s.sourcePortOf(s.p(s.A, to).tcp(port, portOf[to], "S")))
				udp = append(udp, s.sourcePortOf(s.p(s.A, to).udp(port, portOf[to], "q")))
			}
			require.Equal(s.t, []uint16{port, port}, []uint16{tcp[0], udp[0]}, "the first flow keeps its port")
			for i, to := range order {
				s.becomes(s.p(s.A, to).tcp(port, portOf[to], "S"), s.p(client, backend).tcp(tcp[i], 8080, "S"))
				s.becomes(s.p(backend, client).tcp(8080, tcp[i], "SA"), s.p(to, s.A).tcp(portOf[to], port, "SA"))
				s.becomes(s.p(s.A, to).tcp(port, portOf[to], "A"), s.p(client, backend).tcp(tcp[i], 8080, "A"))
				s.becomes(s.p(backend, client).udp(8080, udp[i], "r"), s.p(to, s.A).udp(portOf[to], port, "r"))
				s.becomes(s.p(s.A, to).udp(port, portOf[to], "q"), s.p(client, backend).udp(udp[i], 8080, "q"))
			}
		}
	})
	s.serve(s.S, 0, s.B)
	s.backendOf(s.p(s.A, s.S).tcp(1, 80, "S"))
	s.drops(s.p(s.A, s.B).tcp(1, 8080, "R"), drop.ServiceCollision)
	require.Less(s.t, s.sourcePortOf(s.p(s.A, s.B).tcp(1, 8080, "S")), uint16(1024), "a privileged port stays one")
}

func forgesNothing(s *balanced) {
	arrived := s.p(s.A, s.B).udp(1, 8080, "q")
	s.becomes(s.p(s.A, s.S).udp(1, 80, "q"), arrived)
	for _, p := range []packet{between(s.c, s.S, s.A).udp(80, 1, "x"), between(s.c, s.B, s.A).udp(8080, 1, "x"), between(s.c, s.A, s.S).udp(1, 80, "x")} {
		require.Equal(s.t, drop.InvalidSource, s.from(s.c, p.frame(s.t)).dropped())
	}
	require.Equal(s.t, drop.ForgedPod, s.via(s.a, 7, s.p(s.B, s.A).udp(8080, 1, "x").frame(s.t)).dropped())
	for _, p := range []packet{s.p(s.C, s.A).udp(8080, 1, "x"), s.p(s.B, s.A).udp(8080, 2, "x"), s.p(s.B, s.C).udp(8080, 1, "x")} {
		s.becomes(p, p)
	}
	s.drops(s.unreachable(s.C, arrived), drop.ICMPUnrelated)
	s.drops(s.unreachable(s.C, s.p(s.S, s.A).udp(80, 1, "x")), drop.ICMPUnrelated)
	s.drops(s.p(s.B, s.seenAs(s.A)).udp(8080, 1, "x"), drop.Self)
	// A packet from outside with the frontend's address is no reply, and does not divert the flow.
	forged := s.p(s.S, s.A).udp(80, 1, "x")
	require.Len(s.t, s.send(forged).events, 1)
	s.becomes(s.p(s.A, s.S).udp(1, 80, "q"), arrived)
	s.apply(s.a, slotDeny, 2)
	s.drops(forged, drop.Policy)
	s.drops(s.p(s.seenAs(s.A), s.A).udp(1, 8080, "x"), drop.Policy)
}

func meetsOlderFlows(s *balanced) {
	to := s.p(s.A, s.S2)
	for _, p := range []packet{to.tcp(1, 80, "S"), to.tcp(1, 80, "A"), to.tcp(2, 80, "S"), to.udp(1, 80, "q")} {
		s.becomes(p, p)
	}
	s.serve(s.S2, 0, s.B)
	require.Equal(s.t, s.S2, s.backendOf(to.tcp(1, 80, "A")), "an open connection goes on through the node's NAT")
	for _, p := range []packet{to.tcp(2, 80, "S"), to.tcp(2, 80, "A"), to.udp(1, 80, "q")} {
		require.Equal(s.t, s.B, s.backendOf(p))
	}
}

// A reply that comes after its flow has expired opens a flow in the other direction.
func survivesLateReplies(s *balanced) {
	for _, backend := range []netip.Addr{s.B, s.far} {
		s.serve(s.S, 0, backend)
		reply := s.p(backend, s.A).udp(8080, 1, "r")
		s.becomes(reply, reply)
		port := s.sourcePortOf(s.p(s.A, s.S).udp(1, 80, "q"))
		s.becomes(s.p(s.A, s.S).udp(1, 80, "q"), s.p(s.A, backend).udp(port, 8080, "q"))
		s.becomes(s.p(backend, s.A).udp(8080, port, "r"), s.p(s.S, s.A).udp(80, 1, "r"))
	}
}

// When an address goes to another pod, its flows are purged, but its translations stay.
func judgesStaleFlows(s *balanced) {
	arrived, reply := s.p(s.A, s.B).tcp(1, 8080, "S"), s.p(s.B, s.A).tcp(8080, 1, "A")
	s.becomes(s.p(s.A, s.S).tcp(1, 80, "S"), arrived)
	s.forget()
	require.Len(s.t, s.translations(), 2)
	s.apply(s.b, slotDeny, 2)
	s.drops(s.p(s.A, s.S).tcp(1, 80, "A"), drop.Policy)
	s.drops(s.unreachable(s.B, arrived), drop.ICMPUnrelated)
	s.drops(s.unreachable(s.A, s.p(s.S, s.A).tcp(80, 1, "A")), drop.ICMPUnrelated)
	s.apply(s.b, slotAllow, 3)
	s.becomes(reply, reply)
}

// table opens the table of translations until the test ends.
func (s *balanced) table() (m *ebpf.Map) {
	require.NoError(s.t, s.coll.Maps[lbmap.FlowsName].Lookup(uint32(0), &m))
	s.t.Cleanup(func() { m.Close() })
	return m
}

func (s *balanced) translations() map[[44]byte][24]byte {
	out := map[[44]byte][24]byte{}
	require.NoError(s.t, bpf.Each(s.table(), func(k [44]byte, v [24]byte) { out[k] = v }))
	return out
}
