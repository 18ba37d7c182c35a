package services

import (
	"context"
	"fmt"
	"log/slog"
	"net/netip"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/weirnet/weir/pkg/mesh/meshapi"
)

// probing is a prober for the peer west, whose hosts answer as a function says.
type probing struct {
	*prober
	answers func(netip.Addr) bool
}

func newProbing(nodes int, stored meshapi.ProbeState, silent ...string) *probing {
	view := meshapi.View{Peer: &meshapi.WeirPeer{ObjectMeta: metav1.ObjectMeta{Name: "west"}}}
	view.Peer.Status.Probe = meshapi.Probe{State: stored, SilentNodes: silent}
	for i := range nodes {
		prefixes := []string{fmt.Sprintf("10.%d.%d.0/24", 2+i/256, i%256), fmt.Sprintf("fd00:2:%x::/64", i)}
		view.Nodes = append(view.Nodes, &meshapi.WeirPeerNode{Spec: meshapi.NodeSpec{Node: fmt.Sprint("n", i), PodCIDRs: prefixes}})
	}

	p := &probing{}
	knock := func(_ context.Context, host netip.Addr, _ time.Duration) bool { return p.answers(host) }
	p.prober = &prober{knock: knock, log: slog.New(slog.DiscardHandler)}
	p.follow([]meshapi.View{view})
	return p
}

func (p *probing) after(t *testing.T, rounds int, answers func(netip.Addr) bool) meshapi.ProbeState {
	p.answers = answers
	for range rounds {
		p.round(t.Context())
	}
	return p.result("west").State
}

func all(netip.Addr) bool  { return true }
func none(netip.Addr) bool { return false }

func TestAPeerIsSilentAfterThreeLostRounds(t *testing.T) {
	p := newProbing(1, "")
	require.Equal(t, meshapi.Answering, p.after(t, 1, all))
	require.Equal(t, meshapi.Answering, p.after(t, 2, none))
	require.Equal(t, meshapi.Silent, p.after(t, 1, none))
	require.Contains(t, p.result("west").Message, "10.2.0.1, fd00:2::1")

	require.Equal(t, meshapi.Answering, p.after(t, 1, all))
	require.Empty(t, p.result("west").Message)
}

func TestAPeerThatNeverAnsweredIsNotSilent(t *testing.T) {
	p := newProbing(5, "")
	require.Empty(t, p.after(t, 2, none))
	require.Equal(t, meshapi.Unanswered, p.after(t, 5, none))
}

func TestANewLeaderKnowsThatAPeerHasAnswered(t *testing.T) {
	require.Equal(t, meshapi.Silent, newProbing(5, meshapi.Answering).after(t, 3, none))
	require.Equal(t, meshapi.Silent, newProbing(5, meshapi.Silent).after(t, 1, none))
	require.Equal(t, meshapi.Answering, newProbing(5, meshapi.Silent).after(t, 1, all))
}

func TestOneFamilyThatStopsAnsweringMakesAPeerSilent(t *testing.T) {
	p := newProbing(1, "")
	require.Equal(t, meshapi.Answering, p.after(t, 5, netip.Addr.Is4))
	require.Contains(t, p.result("west").Message, "fd00:2::1")

	p.after(t, 1, all)
	require.Equal(t, meshapi.Silent, p.after(t, 3, netip.Addr.Is4))
}

func TestDeadNodesDoNotSilenceAPeerByChance(t *testing.T) {
	p := newProbing(200, "")
	p.after(t, 1, all)
	paths := p.peers["west"].paths
	require.Len(t, paths[0].asked, nodesEach)

	survivors := func(a netip.Addr) bool { return a == paths[0].answered || a == paths[1].answered }
	for range 50 {
		require.Equal(t, meshapi.Answering, p.after(t, 1, survivors))
	}
}

func allBut(host string) func(netip.Addr) bool {
	return func(a netip.Addr) bool { return a != netip.MustParseAddr(host) }
}

func (p *probing) silentAfter(t *testing.T, rounds int, answers func(netip.Addr) bool) []string {
	p.after(t, rounds, answers)
	return p.result("west").SilentNodes
}

func TestOneSilentNodeIsNamedAndDoesNotFlap(t *testing.T) {
	for _, host := range []string{"10.2.1.1", "fd00:2:1::1"} {
		p := newProbing(2, "")
		for range 5 {
			require.Empty(t, p.silentAfter(t, 1, all))
			require.Empty(t, p.silentAfter(t, 2, allBut(host)))
		}
		for range 5 {
			require.Equal(t, []string{"n1"}, p.silentAfter(t, 1, allBut(host)))
			require.Equal(t, meshapi.Answering, p.result("west").State)
			require.Equal(t, []string{"n1"}, p.silentAfter(t, 4, all))
		}
		require.Empty(t, p.silentAfter(t, 1, all))
	}
}

func TestAFamilyWithoutAnyAnswerSaysNothingAboutSingleNodes(t *testing.T) {
	p := newProbing(3, "")
	require.Empty(t, p.silentAfter(t, 10, netip.Addr.Is4))
	require.Equal(t, []string{"n1"}, p.silentAfter(t, 3, allBut("10.2.1.1")))
	require.Equal(t, []string{"n1"}, p.silentAfter(t, 10, none))
}

func TestANewLeaderKnowsTheSilentNodesThatStillExist(t *testing.T) {
	p := newProbing(2, meshapi.Answering, "gone", "n1")
	require.Equal(t, []string{"n1"}, p.silentAfter(t, 1, allBut("10.2.1.1")))
}

func TestASilentNodeAmongThousandsIsFoundWithFewProbesInEachRound(t *testing.T) {
	const nodes = 5000
	p := newProbing(nodes, "")
	for range nodes/sweptNodes + lostRounds {
		p.after(t, 1, allBut("fd00:2:1387::1"))
	}
	require.Equal(t, []string{"n4999"}, p.result("west").SilentNodes)

	for range 10 {
		var knocks atomic.Int32
		p.after(t, 1, func(a netip.Addr) bool { return knocks.Add(1)%8 == 0 })
		require.LessOrEqual(t, knocks.Load(), int32(2*(2*sweptNodes+nodesEach)))
	}
}
