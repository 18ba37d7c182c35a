package bpf_test

import (
	"cmp"
	"encoding/binary"
	"flag"
	"maps"
	"math/rand/v2"
	"net/netip"
	"reflect"
	"slices"
	"testing"

	"github.com/cilium/ebpf"
	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/bpf"
	"github.com/weirnet/weir/pkg/flow/drop"
	"github.com/weirnet/weir/pkg/maps/lbmap"
	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/pkg/testutils/testmode"
	"github.com/weirnet/weir/pkg/types"
	"github.com/weirnet/weir/pkg/workload"
)

// dropFastPath empties the slots of the fast path, so that all packets take the full path.
func (n *node) dropFastPath() {
	for slot := uint32(2); slot < uint32(len(bodies)); slot++ {
		require.NoError(n.t, n.coll.Maps["weir_calls"].Delete(slot))
	}
}

// Without the full path, a packet passes only if the fast path takes it.
func TestOrdinaryConnectionsTakeTheFastPath(t *testing.T) {
	testutils.Kernel(t, testutils.Tool("clang-19"))
	both(t, func(t *testing.T, f family) {
		n, a, b := openPair(t)
		there, back, out := between(a, a.addr(f), b.addr(f)), between(b, b.addr(f), a.addr(f)), between(a, a.addr(f), outside(f))
		datagrams := func() {
			require.EqualValues(t, actRedirect, n.from(a, there.udp(1, 54, "?").frame(t)).act)
			require.EqualValues(t, actRedirect, n.from(b, back.udp(54, 1, "!").frame(t)).act)
			require.EqualValues(t, actOK, n.from(a, out.udp(1, 53, "?").frame(t)).act)
		}
		datagrams()
		check(t, n.coll.Maps["weir_calls"].Delete(uint32(0)))
		datagrams()
		for _, flags := range []string{"S", "A", "FA", "S", "A", "R"} {
			require.EqualValues(t, actRedirect, n.from(a, there.tcp(1, 80, flags).frame(t)).act, flags)
			require.EqualValues(t, actRedirect, n.from(b, back.tcp(80, 1, flags+"A").frame(t)).act, flags)
			require.EqualValues(t, actOK, n.from(a, out.tcp(1, 80, flags).frame(t)).act, flags)
		}
		expect(t, n.from(a, there.ping(1).frame(t)), actShot)
		require.EqualValues(t, 1, n.counted(drop.MissedTailCall, egress))
	})
}

func TestOpenConnectionsWithANeighbourTakeTheFastPath(t *testing.T) {
	testutils.Kernel(t, testutils.Tool("clang-19"))
	both(t, func(t *testing.T, f family) {
		n, a, _ := openPair(t)
		n.setNeighbour(f, loopback)
		out, in := between(a, a.addr(f), outside(f)), fromNeighbour(f, a.addr(f))
		require.EqualValues(t, actRedirect, n.uplink(in.tcp(2, 80, "S").frame(t)).act)
		require.EqualValues(t, actRedirect, n.from(a, out.tcp(80, 2, "SA").frame(t)).act)
		check(t, n.coll.Maps["weir_calls"].Delete(uint32(0)))
		check(t, n.coll.Maps["weir_calls"].Delete(uint32(1)))
		for _, flags := range []string{"S", "A", "FA"} {
			require.EqualValues(t, actRedirect, n.from(a, out.tcp(1, 80, flags).frame(t)).act, flags)
			require.EqualValues(t, actRedirect, n.uplink(in.tcp(80, 1, flags+"A").frame(t)).act, flags)
			require.EqualValues(t, actRedirect, n.uplink(in.tcp(2, 80, "A").frame(t)).act, flags)
		}
	})
}

func TestConnectionsWithAServiceTakeTheFastPath(t *testing.T) {
	testutils.Kernel(t, testutils.Tool("clang-19"))
	both(t, func(t *testing.T, f family) {
		n, a, b := openPair(t)
		lb, err := lbmap.New(n.coll.Maps, 4096)
		require.NoError(t, err)
		front := mustAddr(pick(a.addr(f), "10.96.0.10", "fd00:96::10"))
		s := &balanced{node: n, t: t, f: f, lb: lb, a: a, b: b, A: a.addr(f), B: b.addr(f), S: front, S2: front.Next(), far: outside(f)}
		s.serve(s.S, 0, s.B)
		s.serve(s.S2, 0, s.far)
		datagrams := func() {
			s.becomes(s.p(s.A, s.S).udp(1, 80, "?"), s.p(s.A, s.B).udp(1, 8080, "?"))
			s.becomes(s.p(s.B, s.A).udp(8080, 1, "!"), s.p(s.S, s.A).udp(80, 1, "!"))
			s.becomes(s.p(s.A, s.S2).udp(1, 80, "?"), s.p(s.A, s.far).udp(1, 8080, "?"))
		}
		datagrams()
		check(t, n.coll.Maps["weir_calls"].Delete(uint32(0)))
		datagrams()
		for _, flags := range []string{"S", "A", "FA", "S", "A", "R"} {
			s.becomes(s.p(s.A, s.S).tcp(1, 80, flags), s.p(s.A, s.B).tcp(1, 8080, flags))
			s.becomes(s.p(s.B, s.A).tcp(8080, 1, flags+"A"), s.p(s.S, s.A).tcp(80, 1, flags+"A"))
			s.becomes(s.p(s.A, s.S2).tcp(1, 80, flags), s.p(s.A, s.far).tcp(1, 8080, flags))
			s.becomes(s.p(s.far, s.A).tcp(8080, 1, flags+"A"), s.p(s.S2, s.A).tcp(80, 1, flags+"A"))
		}
	})
}

// On a real veth the kernel takes the tag out of the frame before our programs see it.
func TestATaggedFrameDoesNotRideAnOpenFlow(t *testing.T) {
	testutils.Kernel(t, testutils.Tool("clang-19"))
	n, pods, a, b := livePair(t)
	both(t, func(t *testing.T, f family) {
		frame, l4 := between(a, a.addr(f), b.addr(f)).udp(2, 53, "question").frame(t), 14+pick(a.addr(f), 20, 40)
		before := n.counted(drop.VLAN, egress)
		pods[a].Do(t, func() {
			check(t, sendPartial(t, frame, l4, 6))
			check(t, sendPartial(t, slices.Insert(frame, 12, 0x81, 0, 0, 5), l4+4, 6))
		})
		require.Equal(t, before+1, n.counted(drop.VLAN, egress))
	})
}

func TestAFlowFindsAPodThatWasAway(t *testing.T) {
	testutils.Kernel(t, testutils.Tool("clang-19"))
	both(t, func(t *testing.T, f family) {
		for _, away := range []string{"initiator", "responder"} {
			n, a, b := openPair(t)
			n.from(b, between(b, b.addr(f), a.addr(f)).udp(9, 9, "shows its MAC").frame(t))
			require.EqualValues(t, actRedirect, n.from(a, between(a, a.addr(f), b.addr(f)).tcp(80, 80, "S").frame(t)).act)
			if away == "initiator" {
				a, b = b, a
			}
			segment := between(a, a.addr(f), b.addr(f)).tcp(80, 80, "A").frame(t)
			n.hide(b)
			require.EqualValues(t, actOK, n.from(a, segment).act, away)
			n.expose(b)
			n.apply(b, slotDeny, 2)
			require.EqualValues(t, actShot, n.from(a, segment).act, away)
		}
	})
}

var historySeed = flag.Uint64("history", 0, "the seed of TestTheFastPathChangesNoResult; 0: a fixed one, and a random one in the soak")

// Two nodes live through the same random history, one of them without the fast path.
// Verdicts, frames, events, flows, translations, backups and counters must be the same after every packet.
func TestTheFastPathChangesNoResult(t *testing.T) {
	testutils.Kernel(t, testutils.Tool("clang-19"))
	both(t, func(t *testing.T, f family) {
		seed, steps := uint64(1), 4000
		if testmode.Long() {
			seed, steps = rand.Uint64(), 100_000
		}
		seed = cmp.Or(*historySeed, seed)
		t.Logf("-history %d", seed)
		fast, full := newHistory(t, f, seed), newHistory(t, f, seed)
		full.dropFastPath()
		full.fullPath = true
		acts := map[uint32]int{}
		for step := range steps {
			got, want := fast.step(step), full.step(step)
			if !reflect.DeepEqual(got, want) {
				require.Equal(t, want, got, "step %d, frame %x: the full path gave the expected outcome", step, got.sent)
			}
			acts[got.act]++
		}
		t.Logf("packets by verdict: %v", acts)
		if min(acts[actOK], acts[actShot], acts[actRedirect]) < steps/10 {
			t.Error("a verdict is rare, so the test proves little")
		}
		for slot := uint32(1); slot <= slotMixed; slot++ {
			require.Equal(t, full.judged(slot), fast.judged(slot), "packets that the rules of slot %d judged", slot)
		}
	})
}

const slotMixed = 3

// history is a node with two pods to which random things happen.
type history struct {
	*node
	*rand.Rand
	f        family
	pods     []*endpoint
	revision uint32
	services *lbmap.Maps
	table    *ebpf.Map // of translations
	fullPath bool      // the node has no fast path
	// realTimes leaves flows their expiry, so their backups are rarely due. The clock then decides
	// when, so none is kept.
	realTimes bool
}

func newHistory(t *testing.T, f family, seed uint64) *history {
	n, a, b := openPair(t)
	lines := defaults(true, 301)
	for d := range uint8(2) {
		rule := 310 + 10*uint32(d)
		lines = append(lines,
			line{identity: 1001, direction: d, proto: 6, port: 80, bits: 16, order: orderAllow, rule: rule},
			line{identity: 2002, direction: d, order: orderAllow, rule: rule + 1},
			line{identity: 50, direction: d, order: orderDeny, rule: rule + 2, deny: true})
	}
	n.fill(slotMixed, lines...)
	services, err := lbmap.New(n.coll.Maps, 4096)
	require.NoError(t, err)
	h := &history{node: n, Rand: rand.New(rand.NewPCG(seed, 0)), f: f, pods: []*endpoint{a, b}, revision: 1, services: services}
	h.serve(81)
	h.serve(82)
	h.serve(83)
	require.NoError(t, n.coll.Maps[lbmap.FlowsName].Lookup(uint32(0), &h.table))
	t.Cleanup(func() { h.table.Close() })
	return h
}

// serve makes a port of the outside address a frontend, with some backends of each kind. Port 83 is an exposed one.
func (h *history) serve(port uint16) {
	backends := slices.DeleteFunc([]netip.AddrPort{
		netip.AddrPortFrom(h.pods[0].addr(h.f), 80), netip.AddrPortFrom(h.pods[1].addr(h.f), 80), netip.AddrPortFrom(outside(h.f), 80),
	}, func(netip.AddrPort) bool { return h.IntN(4) == 0 })
	affinity := oneOf[uint32](h, 0, 0, 0, 86400)
	deleted := port != 81 && h.IntN(3) == 0
	for _, proto := range []types.Proto{types.ProtoTCP, types.ProtoUDP} {
		frontend := workload.Frontend{Addr: netip.AddrPortFrom(outside(h.f), port), Proto: proto}
		if port == 83 {
			frontend = lbmap.AsExposed(oneOf(h, frontend, frontend.AtAnyNode()))
		}
		require.NoError(h.t, h.services.Set("x/web", frontend, backends, affinity))
		if deleted {
			require.NoError(h.t, h.services.Delete(frontend))
		}
	}
}

// translations returns the table of translations without its times.
func (h *history) translations() map[string]string {
	all := map[string]string{}
	var key, value []byte
	for it := h.table.Iterate(); it.Next(&key, &value); {
		all[string(key)] = string(value[:len(value)-4])
	}
	return all
}

func oneOf[T any](h *history, all ...T) T { return all[h.IntN(len(all))] }

// outcome is all that a packet can change.
type outcome struct {
	sent []byte
	result
	flows     map[string]flow
	backends  map[string]string
	backups   []string
	forwarded uint64
	arrived   uint64
	macs      [2][6]byte
}

func (h *history) step(number int) (o outcome) {
	if number%60 == 0 {
		h.begin()
	}
	if h.IntN(10) == 0 {
		h.change(oneOf(h, h.pods...))
	}
	i := h.IntN(2)
	pod, other := h.pods[i], h.pods[1-i]
	peer := oneOf(h, other.addr(h.f), other.addr(h.f), outside(h.f))
	if h.IntN(10) == 0 {
		peer = oneOf(h, pod.addr(h.f), mustAddr(pick(peer, "224.0.0.9", "ff05::9")))
	}
	if way := h.IntN(14); way >= 11 {
		o.sent = h.frame(fromNeighbour(h.f, pod.addr(h.f)))
		o.result = h.fromUplink(pod, o.sent)
	} else if way < 2 {
		o.sent = h.frame(between(nil, peer, pod.addr(h.f)))
		o.result = h.via(pod, oneOf(h, 0, 7, other.ifindex), o.sent)
	} else {
		o.sent = h.frame(between(pod, pod.addr(h.f), peer))
		o.result = h.from(pod, o.sent)
	}
	for i := 1; i < len(o.events); i++ {
		require.Less(h.t, o.events[i-1].Timestamp, o.events[i].Timestamp, "a reader resumes behind the time of its last event")
	}
	o.events = withoutTimes(o.events)
	o.flows, o.backends, o.forwarded = h.settleFlows(), h.translations(), h.counted(drop.Forwarded, egress)
	if h.realTimes {
		h.empty(h.backups)
	}
	o.backups = slices.Sorted(slices.Values(h.keysOf(h.backups)))
	o.arrived = h.counted(drop.Forwarded, ingress)
	o.macs = [2][6]byte{h.learned(pod), h.learned(other)}
	return o
}

// fromUplink runs the program of the uplink. Its fast path has no slot that could be emptied, but
// it leaves a pod with the flag of a limit alone.
func (h *history) fromUplink(pod *endpoint, frame []byte) result {
	if h.fullPath {
		defer h.put("weir_epconfig", pod.id, h.config(pod))
		h.setFlag(pod, configLimited, true)
	}
	return h.uplink(frame)
}

// begin takes back all changes, so that many packets find ordinary pods.
func (h *history) begin() {
	h.forget()
	h.realTimes = h.IntN(2) == 0
	h.setNeighbour(h.f, oneOf[uint32](h, 0, loopback))
	for _, e := range h.pods {
		h.revision++
		h.apply(e, oneOf[uint32](h, slotAllow, slotAllow, slotMixed), h.revision)
		h.setFlag(e, configAudit|configQuiet|configLimited, false)
		h.put("weir_bandwidth", e.id<<1|ingress, [4]uint64{})
		h.put("weir_bandwidth", e.id<<1|egress, [4]uint64{})
		e.prefix = 0
		h.expose(e)
		h.newShares(e)
	}
}

func (h *history) change(e *endpoint) {
	const closed, never = 99, 1 << 62
	switch h.IntN(12) {
	case 0, 1, 2:
		h.revision++
		h.apply(e, oneOf[uint32](h, 0, slotAllow, slotAllow, slotDeny, slotMixed), oneOf(h, h.revision, h.revision, h.revision, 0))
	case 3:
		h.setFlag(e, oneOf[uint64](h, configAudit, configQuiet), true)
	case 4: // a bucket that is empty for good
		h.put("weir_bandwidth", e.id<<1|h.Uint32N(2), [4]uint64{1000, 0, never, 0})
		h.setFlag(e, configLimited, true)
	case 5:
		e.identity, e.prefix = oneOf[uint32](h, 1001, 2002), oneOf[uint32](h, 0, 0, 50, closed)
		h.expose(e)
	case 6:
		h.hide(e)
	case 7: // its addresses differ in their identities
		config := h.config(e)
		config[7] = 0
		h.put("weir_epconfig", e.id, config)
	case 8:
		a := outside(h.f)
		h.know(netip.PrefixFrom(a, a.BitLen()).String(), oneOf[uint32](h, 1, 1001, 2002, closed), oneOf[uint32](h, 0, 0, 50))
	case 9:
		h.serve(oneOf[uint16](h, 81, 82, 83))
	case 11:
		h.setNeighbour(h.f, oneOf[uint32](h, 0, loopback))
	case 10: // other flows push translations out
		for _, key := range slices.Sorted(maps.Keys(h.translations())) {
			if h.IntN(3) == 0 {
				require.NoError(h.t, h.table.Delete([]byte(key)))
			}
		}
	}
}

// frame completes the packet; some frames have a damaged header or are cut short.
func (h *history) frame(p packet) []byte {
	sport, dport := oneOf[uint16](h, 80, 80, 80, 80, 80, 80, 81, 83), oneOf[uint16](h, 80, 80, 80, 80, 80, 81, 81, 82, 83, 83)
	if h.IntN(4) == 0 {
		p = oneOf(h, p.udp(sport, dport, "?"), p.udp(sport, dport, "?"), p.udp(sport, dport, "?"), p.udp(80, 53, "?"), p.udp(53, 80, dnsAnswer))
	} else {
		p = p.tcp(sport, dport, oneOf(h, "S", "S", "S", "SA", "A", "A", "A", "FA", "R", "SF", ""))
	}
	frame, l4 := p.frame(h.t), 14+pick(p.src, 20, 40)
	switch h.IntN(16) {
	case 0, 1: // in the network header, before its addresses
		frame[14+h.IntN(10)] = oneOf(h, 0, 1, 19, 27, 39, 0x20, 0x46, byte(h.Uint32()))
	case 2:
		frame[oneOf(h, h.IntN(12), 14+h.IntN(len(frame)-14))] ^= 1 << h.IntN(8)
	case 3:
		frame = frame[:l4+h.IntN(len(frame)-l4)]
	}
	return frame
}

// withoutTimes clears the timestamps, and leaves out the events that come once in a second.
func withoutTimes(events []event) (out []event) {
	for _, e := range events {
		if e.Timestamp = 0; drop.Reason(e.Reason) != drop.Bandwidth {
			out = append(out, e)
		}
	}
	return out
}

// settleFlows returns the flows by their keys, with times that do not depend on the clock.
// Then it lets them live for ever or, at times, expire.
func (h *history) settleFlows() map[string]flow {
	const ever = 1 << 31
	m, expires := h.coll.Maps[pick(outside(h.f), "weir_ct4", "weir_ct6")], uint32(ever)
	if h.IntN(50) == 0 {
		expires = 0
	}
	flows := map[string]flow{}
	var key []byte
	var e flow
	for it := m.Iterate(); it.Next(&key, &e); {
		flows[string(key)] = e
	}
	for key, e := range maps.Clone(flows) {
		if e.Expires == 0 || e.Expires == expires {
			continue
		}
		long := e.Expires > uint32(bpf.FlowTime().Seconds())+3600
		if e.Opened = min(e.Opened, 1); expires == 0 || !h.realTimes {
			e.Expires = expires
		}
		require.NoError(h.t, m.Put([]byte(key), e))
		e.Expires = map[bool]uint32{false: 1, true: 2}[long]
		flows[key] = e
	}
	return flows
}

// judged returns how many packets each rule of a slot has decided.
func (n *node) judged(slot uint32) map[uint32]uint64 {
	var inner *ebpf.Map
	require.NoError(n.t, n.coll.Maps["weir_policy"].Lookup(slot, &inner))
	defer inner.Close()
	counts := map[uint32]uint64{}
	var key, value []byte
	for it := inner.Iterate(); it.Next(&key, &value); {
		counts[binary.NativeEndian.Uint32(value[8:])] += binary.NativeEndian.Uint64(value[16:])
	}
	return counts
}
