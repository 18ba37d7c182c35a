package bpf_test

import (
	"math/rand/v2"
	"net/netip"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/testutils"
)

// The fast path guesses a SYN's pod by the last byte of the address.
func TestAWrongGuessLeadsNoSYNAstray(t *testing.T) {
	testutils.Kernel(t, testutils.Tool("clang-19"))
	both(t, func(t *testing.T, f family) {
		n, a, _ := openPair(t)
		pods := []*endpoint{n.add(30, 3003, 0, "10.0.1.0", "fd00::100"), n.add(31, 3003, 0, "10.0.2.0", "fd00::200")}
		syn := func(port uint16, to netip.Addr) result {
			return n.from(a, between(a, a.addr(f), to).tcp(port, 80, "S").frame(t))
		}
		for port := range uint16(4) {
			pod := pods[port%2]
			n.apply(pod, slotAllow, 1)
			r := syn(port, pod.addr(f))
			require.EqualValues(t, actRedirect, r.act)
			require.Equal(t, pod.mac[:], r.frame[:6])
		}
		require.EqualValues(t, actOK, syn(4, mustAddr(pick(a.addr(f), "10.0.3.0", "fd00::300"))).act)

		zero := mustAddr(pick(a.addr(f), "0.0.0.0", "::"))
		n.hide(pods[1]) // like a pod without an address of this family
		require.NotEqualValues(t, actRedirect, syn(5, zero).act)
	})
}

// An entry of a flow names the ids of its ends, and an id may belong to another pod by
// now. A packet goes to the pod that has its address, or to the node if none has.
func TestPacketsFollowTheAddressWhateverIdTheirFlowKnows(t *testing.T) {
	testutils.Kernel(t, testutils.Tool("clang-19"))
	n, a, first := openPair(t)
	second := n.add(first.id, 3003, 0, "10.0.0.3", "fd00::3") // another pod under the same id
	second.mac[5], second.nodeMAC[5] = 33, 34
	third := n.add(30, 4004, 0, "10.0.0.2", "fd00::2") // another id under the first pod's addresses
	n.apply(third, slotAllow, 1)
	seed := rand.Uint64()
	t.Logf("seed %d", seed)
	random := rand.New(rand.NewPCG(seed, 0))
	show := func(e *endpoint) {
		n.setMAC(e, e.mac)
		n.expose(e)
	}
	n.hide(third)
	n.hide(first)
	show(second)
	there := []*endpoint{second}
	both(t, func(t *testing.T, f family) {
		passed := 0
		for round := range 10000 {
			if random.IntN(4) == 0 {
				for _, e := range there {
					n.hide(e)
				}
				there = [][]*endpoint{{}, {first}, {second}, {third}, {second, third}}[random.IntN(5)]
				for _, e := range there {
					show(e)
				}
			}
			to := []*endpoint{first, second}[random.IntN(2)]
			var want *endpoint
			for _, e := range there {
				if e.addr(f) == to.addr(f) {
					want = e
				}
			}
			p := between(a, a.addr(f), to.addr(f))
			r := n.from(a, []packet{p.udp(5000, 53, "?"), p.tcp(uint16(10000+round), 80, "S")}[random.IntN(2)].frame(t))
			switch {
			case want == nil && r.act != actOK:
				t.Fatalf("round %d: nobody has %s, verdict %d to %x", round, to.addr(f), r.act, r.frame[:6])
			case want != nil && (r.act != actRedirect || [6]byte(r.frame[:6]) != want.mac || [6]byte(r.frame[6:12]) != want.nodeMAC):
				t.Fatalf("round %d: to %s: verdict %d, frame to %x, want %x", round, to.addr(f), r.act, r.frame[:6], want.mac)
			}
			if want != nil {
				passed++
			}
		}
		if passed < 1000 {
			t.Errorf("%d packets went to a pod: the test proves little", passed)
		}
	})
}
