package bpf_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/flow/drop"
	"github.com/weirnet/weir/pkg/testutils"
)

// limit gives an endpoint a bucket that holds burst ns and does not fill in a test: a
// kilobit in a second.
func (n *node) limit(e *endpoint, direction uint32, burst uint64) {
	n.t.Helper()
	n.put("weir_bandwidth", e.id<<1|direction, [4]uint64{1000, burst, 0, 0})
	n.setFlag(e, configLimited, true)
}

// A bucket lets what it holds pass and drops the rest, in one direction of one
// endpoint, wherever the packets come from; few drops are told of.
func TestN41ABucketHoldsItsDirection(t *testing.T) {
	testutils.Kernel(t, testutils.Tool("clang-19"))
	both(t, func(t *testing.T, f family) {
		n, a, b := openPair(t)
		mine, theirs := a.addr(f), b.addr(f)
		sent := between(a, mine, theirs).udp(1000, 53, "q").frame(t)
		passed := func(what string, run func() result, want int, ends uint32) {
			t.Helper()
			got, events := 0, 0
			for range 20 {
				r := run()
				if r.act == ends {
					got++
				} else if r.act != actShot {
					t.Errorf("%s: verdict %d", what, r.act)
				}
				for _, e := range r.events {
					if e.Type == eventDrop && drop.Reason(e.Reason) == drop.Bandwidth {
						events++
					}
				}
			}
			most := 0
			if want < 20 {
				most = 2 // a second may have passed
			}
			if got < want || got > want+1 || events > most || want < 20 && events == 0 {
				t.Errorf("%s: %d of 20 passed, want %d; %d drops were told of", what, got, want, events)
			}
		}
		local := func() result { return n.from(a, sent) }
		passed("no limit", local, 20, actRedirect)

		// Five packets' time: the bucket passes one more, whose length it owes.
		cost := uint64(len(sent)) * 8 * 1e9 / 1000
		n.limit(a, egress, 5*cost-cost/2)
		passed("what the pod sends to a pod", local, 5, actRedirect)
		n.limit(a, egress, 0)
		n.put("weir_bandwidth", a.id<<1|egress, [4]uint64{})
		n.limit(b, ingress, 3*cost-cost/2)
		passed("what the pod gets from a pod", local, 3, actRedirect)
		n.put("weir_bandwidth", b.id<<1|ingress, [4]uint64{})
		n.limit(b, egress, 1)
		n.limit(a, ingress, 1)
		passed("the other direction's limits", local, 20, actRedirect)

		out := between(a, mine, outside(f)).udp(1000, 53, "q").frame(t)
		n.limit(a, egress, 4*cost-cost/2)
		passed("what the pod sends outside", func() result { return n.from(a, out) }, 4, actOK)
		in := between(nil, outside(f), theirs).udp(53, 1000, "a").frame(t)
		n.limit(b, ingress, 2*cost-cost/2)
		passed("what the pod gets from outside", func() result { return n.via(b, 2, in) }, 2, actOK)

		if n.counted(drop.Policy, egress)+n.counted(drop.Policy, ingress)+n.counted(drop.PolicyDeny, egress)+n.counted(drop.PolicyDeny, ingress) != 0 {
			t.Error("drops are counted as those of policy")
		}
		if n.counted(drop.Bandwidth, egress) == 0 || n.counted(drop.Bandwidth, ingress) == 0 {
			t.Error("drops are not counted")
		}
	})
}

// A packet longer than what the bucket holds passes a full one, or it never would.
func TestN41APacketLongerThanTheBurstPasses(t *testing.T) {
	testutils.Kernel(t, testutils.Tool("clang-19"))
	n, a, b := openPair(t)
	n.limit(a, egress, 1)
	frame := between(a, a.v4, b.v4).udp(1000, 53, "q").frame(t)
	if r := n.from(a, frame); r.act != actRedirect {
		t.Errorf("the first: verdict %d", r.act)
	}
	if r := n.from(a, frame); r.act != actShot || r.dropped() != drop.Bandwidth {
		t.Errorf("the second: verdict %d, %s", r.act, r.dropped())
	}
}

func TestOnlyShortFlowsOfTheNodeOverdrawABucket(t *testing.T) {
	testutils.Kernel(t, testutils.Tool("clang-19"))
	both(t, func(t *testing.T, f family) {
		const uplink, kilobyte = 2, 1024
		n, a, b := openPair(t)
		host := mustAddr(pick(b.addr(f), "10.0.0.254", "fd00::ffff"))
		toPod, fromPod := between(nil, host, b.addr(f)), between(b, b.addr(f), host)
		body := strings.Repeat("x", kilobyte)
		passing := func(tries int, send func(i uint16) result) (passed int) {
			for i := range uint16(tries) {
				if send(i).act != actShot {
					passed++
				}
			}
			return passed
		}

		n.limit(b, ingress, 1)
		n.limit(b, egress, 1)
		require.Equal(t, 1, passing(5, func(uint16) result { return n.via(b, uplink, toPod.udp(1, 9, body).frame(t)) }), "from outside, with the node's address")
		require.Equal(t, 1, passing(5, func(uint16) result { return n.from(b, fromPod.udp(2, 9, body).frame(t)) }), "from the pod to the node")
		require.EqualValues(t, actShot, n.from(a, between(a, a.addr(f), b.addr(f)).tcp(3, 80, "S").frame(t)).act, "from another pod")

		for _, flags := range [][2]string{{"S", "SA"}, {"A", "A"}, {"FA", "FA"}} {
			require.EqualValues(t, actOK, n.to(b, toPod.tcp(4, 80, flags[0]).frame(t)).act, "a probe's %s", flags[0])
			require.EqualValues(t, actOK, n.from(b, fromPod.tcp(80, 4, flags[1]).frame(t)).act, "its answer %s", flags[1])
		}

		require.InDelta(t, 30, passing(100, func(uint16) result { return n.to(b, toPod.udp(5, 9, body).frame(t)) }), 2, "a long flow of the node")
		require.InDelta(t, 210, passing(400, func(i uint16) result { return n.to(b, toPod.udp(1000+i, 9, body).frame(t)) }), 10, "many short ones")
	})
}
