package bpf_test

import (
	"net/netip"
	"testing"

	"github.com/weirnet/weir/pkg/flow/drop"
	"github.com/weirnet/weir/pkg/testutils"
)

// translated is a pair of which a reaches b by a port of the node too: the node's
// netfilter writes b's address and port in place of the node's, and back again.
type translated struct {
	*node
	a, b  *endpoint
	f     family
	proto string // tcp or udp
	t     *testing.T
}

func (x translated) packet(e *endpoint, src, dst netip.Addr, sport, dport uint16, flags string) []byte {
	if x.proto == "udp" {
		return between(e, src, dst).udp(sport, dport, "q").frame(x.t)
	}
	return between(e, src, dst).tcp(sport, dport, flags).frame(x.t)
}

// went checks which way a packet went, whatever is told of it.
func (x translated) went(r result, way uint32) {
	x.t.Helper()
	if r.act != way {
		x.t.Errorf("verdict %d, want %d: %+v", r.act, way, r.told())
	}
}

// byNode sends a packet of a to the node's port and, as netfilter leaves it, on to b.
func (x translated) byNode(flags string) {
	x.t.Helper()
	x.went(x.from(x.a, x.packet(x.a, x.a.addr(x.f), nodeAddr(x.f), 40000, 8080, flags)), actOK)
	x.went(x.via(x.b, x.a.ifindex, x.packet(nil, x.a.addr(x.f), x.b.addr(x.f), 40000, 80, flags)), actOK)
}

// direct sends a packet of a to b's own address.
func (x translated) direct(flags string) {
	x.t.Helper()
	x.went(x.from(x.a, x.packet(x.a, x.a.addr(x.f), x.b.addr(x.f), 40000, 80, flags)), actRedirect)
}

// answer is b's, and goes the way that is wanted.
func (x translated) answer(flags string, way uint32) {
	x.t.Helper()
	x.went(x.from(x.b, x.packet(x.b, x.b.addr(x.f), x.a.addr(x.f), 80, 40000, flags)), way)
	if way == actOK { // with the node's address again
		x.went(x.via(x.a, x.b.ifindex, x.packet(nil, nodeAddr(x.f), x.a.addr(x.f), 8080, 40000, flags)), actOK)
	}
}

func eachTranslated(t *testing.T, run func(x translated)) {
	n, a, b := openPair(t)
	n.know(nodeAddr4.String()+"/32", hostID, 0)
	n.know(nodeAddr6.String()+"/128", hostID, 0)
	both(t, func(t *testing.T, f family) {
		for _, proto := range []string{"tcp", "udp"} {
			t.Run(proto, func(t *testing.T) {
				n.forget()
				run(translated{n, a, b, f, proto, t})
			})
		}
	})
}

// What the node's netfilter translated on the way to a pod has to pass it on the way
// back, or the other pod gets an answer from an address that it never asked.
func TestN40AnswersOfATranslatedFlowPassTheStack(t *testing.T) {
	testutils.Kernel(t, testutils.Tool("clang-19"))
	eachTranslated(t, func(x translated) {
		x.byNode("S")
		x.answer("SA", actOK)
		x.byNode("A")
		for range 3 {
			x.answer("A", actOK)
		}
		x.apply(x.a, slotAllow, 50) // judged again by the answer
		x.apply(x.b, slotAllow, 51)
		x.answer("A", actOK)
		x.answer("A", actOK)
		x.byNode("A")
		x.answer("A", actOK)
	})
}

// One tuple is used directly, then by the node's port, and back. The way of what the
// initiator sent last is that of the answers, for a flow that goes on as for a new one.
func TestN40OneTupleDirectThenTranslatedAndBack(t *testing.T) {
	testutils.Kernel(t, testutils.Tool("clang-19"))
	eachTranslated(t, func(x translated) {
		for range 2 {
			x.direct("S")
			x.answer("SA", actRedirect)
			x.direct("A")
			x.answer("A", actRedirect)
			x.byNode("S") // the former connection was never closed
			x.answer("SA", actOK)
			x.byNode("FA")
			x.answer("FA", actOK)
			x.direct("S") // it was
			x.answer("SA", actRedirect)
			x.direct("FA")
			x.answer("FA", actRedirect)
			x.byNode("S")
			x.answer("SA", actOK)
		}
	})
}

// An error that answers a translated packet quotes what netfilter made of it, which
// only netfilter can turn back.
func TestN40ErrorsOfATranslatedFlowPassTheStack(t *testing.T) {
	testutils.Kernel(t, testutils.Tool("clang-19"))
	eachTranslated(t, func(x translated) {
		toB := between(nil, x.a.addr(x.f), x.b.addr(x.f)).udp(40000, 80, "q")
		toNode := between(nil, x.a.addr(x.f), nodeAddr(x.f)).udp(40000, 8080, "q")
		if x.proto == "tcp" {
			toB, toNode = between(nil, x.a.addr(x.f), x.b.addr(x.f)).tcp(40000, 80, "S"), between(nil, x.a.addr(x.f), nodeAddr(x.f)).tcp(40000, 8080, "S")
		}
		kind, code := pick(x.a.addr(x.f), uint8(3), 1), pick(x.a.addr(x.f), uint8(3), 4)
		refused := between(x.b, x.b.addr(x.f), x.a.addr(x.f)).icmp(kind, code, 0, toB.ip(x.t)).frame(x.t)
		turned := between(nil, nodeAddr(x.f), x.a.addr(x.f)).icmp(kind, code, 0, toNode.ip(x.t)).frame(x.t)

		x.direct("S")
		x.went(x.from(x.b, refused), actRedirect)
		x.byNode("S")
		x.went(x.from(x.b, refused), actOK)
		x.went(x.via(x.a, x.b.ifindex, turned), actOK)
		x.apply(x.b, slotAllow, 60) // the error is judged as the flow's next packet
		x.went(x.from(x.b, refused), actOK)
		x.direct("S")
		x.went(x.from(x.b, refused), actRedirect)
	})
}

// The way back opens nothing: what policy denies is denied, and nobody turns another
// pod's flows to the stack.
func TestN40TheWayBackOpensNothing(t *testing.T) {
	testutils.Kernel(t, testutils.Tool("clang-19"))
	eachTranslated(t, func(x translated) {
		x.direct("S")
		forged := x.packet(nil, x.a.addr(x.f), x.b.addr(x.f), 40000, 80, "A")
		for _, device := range []uint32{0, uplink, x.b.ifindex} {
			if r := x.via(x.b, device, forged); r.act != actShot || r.dropped() != drop.ForgedPod {
				x.t.Errorf("forged by device %d: verdict %d, %s", device, r.act, r.dropped())
			}
		}
		x.answer("SA", actRedirect)
		x.byNode("A")
		x.apply(x.b, slotDeny, 70)
		if r := x.from(x.b, x.packet(x.b, x.b.addr(x.f), x.a.addr(x.f), 80, 40000, "A")); r.act != actShot || r.dropped() != drop.Policy {
			x.t.Errorf("an answer that policy denies by now: verdict %d, %s", r.act, r.dropped())
		}
		x.apply(x.b, slotAllow, 71)
	})
}
