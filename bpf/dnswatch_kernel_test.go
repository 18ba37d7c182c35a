package bpf_test

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/bpf"
	"github.com/weirnet/weir/pkg/flow/drop"
	"github.com/weirnet/weir/pkg/maps/lbmap"
	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/pkg/types"
	"github.com/weirnet/weir/pkg/workload"
)

// dnsAnswer is a header that counts one answer, which is all that the programs read. Its rest keeps a frame from being padded.
const dnsAnswer = "id\x81\x80\x00\x01\x00\x01\x00\x00\x00\x00 and records"

const answersOfASecond = 1000

func TestAPodsDNSAnswersAreCopiedOnceWhereverTheyComeFrom(t *testing.T) {
	testutils.Kernel(t, testutils.Tool("clang-19"))
	both(t, func(t *testing.T, f family) {
		n, a, b := openPair(t)
		copied := []told{{kind: eventAnswer, endpoint: a.id}}
		ask := func(server netip.Addr, port uint16) {
			n.from(a, between(a, a.addr(f), server).udp(port, 53, "?").frame(t))
		}
		fromPod := func(port uint16, message string) result {
			return n.from(b, between(b, b.addr(f), a.addr(f)).udp(53, port, message).frame(t))
		}
		fromAfar := func(port uint16, message string) result {
			return n.via(a, 7, between(nil, outside(f), a.addr(f)).udp(53, port, message).frame(t))
		}

		ask(b.addr(f), 1)
		for range 3 { // later ones would suit the fast path
			expect(t, fromPod(1, dnsAnswer), actRedirect, copied...)
		}

		frontend := netip.AddrPortFrom(mustAddr(pick(a.addr(f), "10.96.0.10", "fd00:96::10")), 53)
		services, err := lbmap.New(n.coll.Maps, 4096)
		require.NoError(t, err)
		backends := []netip.AddrPort{netip.AddrPortFrom(b.addr(f), 53)}
		require.NoError(t, services.Set("x/dns", workload.Frontend{Addr: frontend, Proto: types.ProtoUDP}, backends, 0))
		ask(frontend.Addr(), 2)
		expect(t, fromPod(2, dnsAnswer), actRedirect, copied...)

		// kube-proxy has translated the query, so the answer meets both hooks.
		n.via(b, a.ifindex, between(nil, a.addr(f), b.addr(f)).udp(3, 53, "?").frame(t))
		expect(t, fromPod(3, dnsAnswer), actOK)

		ask(outside(f), 4)
		long := dnsAnswer + strings.Repeat("x", 1300)
		expect(t, fromAfar(4, long), actOK, copied...)
		require.Equal(t, []string{dnsAnswer, dnsAnswer, dnsAnswer, dnsAnswer, long[:1232]}, n.answers)

		n.answers = nil
		fromAfar(4, strings.Repeat("\x00", 12))
		for range 2 { // nobody has asked
			fromAfar(5, dnsAnswer)
			fromPod(5, dnsAnswer)
		}
		require.Empty(t, n.answers)
	})
}

func TestAFloodOfAnswersPushesOutNoDrop(t *testing.T) {
	testutils.Kernel(t, testutils.Tool("clang-19"))
	n, a, b := openPair(t)
	answerTo := func(pod *endpoint) []byte {
		n.from(pod, between(pod, pod.v4, outside(v4)).udp(1, 53, "?").frame(t))
		return between(nil, outside(v4), pod.v4).udp(53, 1, dnsAnswer).frame(t)
	}
	flood := func(pod *endpoint, frame []byte) {
		_, _, err := pod.to.Benchmark(frame, 500, nil)
		require.NoError(t, err)
	}

	frame, began := answerTo(a), bpf.FlowTime()
	for range 20 {
		flood(a, frame)
		n.drain()
	}
	seconds := int((bpf.FlowTime() - began).Seconds()) + 2
	require.GreaterOrEqual(t, len(n.answers), answersOfASecond)
	require.LessOrEqual(t, len(n.answers), seconds*answersOfASecond)

	n.answers = nil
	flood(b, answerTo(b)) // more than the ring holds
	n.apply(b, slotDeny, 2)
	const drops = 300
	_, _, err := b.from.Benchmark(between(b, b.v4, outside(v4)).tcp(1, 443, "S").frame(t), drops, nil)
	require.NoError(t, err)

	events := n.drain()
	require.NotEmpty(t, n.answers, "each pod has its own share")
	require.Len(t, events, len(n.answers)+drops)
	require.Zero(t, n.untold(drop.EventLeftOut)+n.untold(drop.EventLost))
}
