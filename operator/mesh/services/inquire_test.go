package services

import (
	"context"
	"fmt"
	"log/slog"
	"net/netip"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/mesh/inquiry"
)

// inquire returns a function that plays rounds in which all subjects give one result.
func inquire(t *testing.T, subjects ...subject) func(rounds int, result inquiry.Result) Findings {
	q := &inquirer{log: slog.New(slog.DiscardHandler)}
	return func(rounds int, result inquiry.Result) Findings {
		var asked atomic.Int32
		q.ask = func(context.Context, subject) inquiry.Result {
			asked.Add(1)
			return result
		}

		q.follow(subjects)
		for range rounds {
			q.round(t.Context())
			require.LessOrEqual(t, asked.Swap(0), int32(inquiriesEach))
		}
		found, _ := q.findings("west")
		return found
	}
}

func TestAnAgentIsMissedOnlyIfItHasAnsweredAndStaysAway(t *testing.T) {
	after := inquire(t, subject{peer: "west", node: "n1"})
	require.Empty(t, after(100, inquiry.NoAgent).Nodes, "an agent of 0.5.0")

	after(1, inquiry.Fit)
	require.Empty(t, after(15, inquiry.NoAgent).Nodes, "a restart")

	after(1, inquiry.Fit)
	require.Equal(t, AgentDown, after(20, inquiry.NoAgent).Nodes["n1"])
	require.Empty(t, after(1, inquiry.Fit).Nodes)
}

func TestADoubtLastsUntilTheNodeIsFit(t *testing.T) {
	for result, want := range map[inquiry.Result]Doubt{inquiry.Outdated: AgentOutdated, inquiry.MTUHole: MTUHole} {
		after := inquire(t, subject{peer: "west", node: "n1"})
		require.Equal(t, want, after(1, result).Nodes["n1"], "a new leader")
		require.Equal(t, want, after(5, inquiry.NoAgent).Nodes["n1"])
		require.Equal(t, want, after(5, inquiry.NoPath).Nodes["n1"])

		after(1, inquiry.Fit)
		require.Empty(t, after(restRounds+1, result).Nodes, "two results")
		require.Equal(t, want, after(1, result).Nodes["n1"])
	}
}

func TestAPortIsOpenOnlyWhileItAnswers(t *testing.T) {
	db := netip.MustParseAddrPort("198.51.100.50:5432")
	after := inquire(t, subject{peer: "west", at: db})
	require.False(t, after(0, inquiry.Fit).OpenPorts[db])
	require.True(t, after(1, inquiry.Fit).OpenPorts[db])
	require.False(t, after(7, inquiry.Closed).OpenPorts[db])
}

func TestAllAgentsOfALargePeerAreAskedInTurn(t *testing.T) {
	var all []subject
	for i := range 1000 {
		all = append(all, subject{peer: "west", node: fmt.Sprint("n", i)})
	}
	after := inquire(t, all...)
	after(8, inquiry.Fit)
	require.Len(t, after(8*lostRounds+restRounds, inquiry.Outdated).Nodes, 1000)
}
