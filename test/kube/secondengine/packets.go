package secondengine

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// pair is a client and a server.
type pair struct{ client, server string }

func (p pair) String() string { return p.client + " -> " + p.server }

// callsOf returns the calls that the workloads make by themselves.
func callsOf(workloads ...Workload) (pairs []pair) {
	for _, w := range workloads {
		for _, server := range w.Servers {
			pairs = append(pairs, pair{client: w.Name, server: server})
		}
	}
	return pairs
}

// allPairs returns a call of each client to each other workload.
func allPairs(clients, servers []Workload) (pairs []pair) {
	for _, client := range clients {
		for _, server := range servers {
			if client.Name != server.Name {
				pairs = append(pairs, pair{client: client.Name, server: server.Name})
			}
		}
	}
	return pairs
}

// tally sorts the calls of a pair that began after a time by their result.
func tally(calls []Call, p pair, since time.Time) (answered, failed []Call) {
	for _, c := range calls {
		switch {
		case c.Client != p.client, c.Server != p.server, c.Begin.Before(since):
		case c.Problem == "":
			answered = append(answered, c)
		default:
			failed = append(failed, c)
		}
	}
	return answered, failed
}

// awaitAnswers waits until each call of the workloads is answered again. From its first answer on, none may fail.
func (s *scenario) awaitAnswers(t *testing.T, workloads ...Workload) {
	t.Helper()
	begin := time.Now()
	pending := callsOf(workloads...)

	soon(func() bool {
		calls := s.Calls(t)
		pending = slices.DeleteFunc(pending, func(p pair) bool {
			answered, _ := tally(calls, p, begin)
			if len(answered) > 0 && s.wantedSince[p].IsZero() {
				s.wantedSince[p] = answered[0].Begin
			}
			return len(answered) > 0
		})
		return len(pending) == 0
	})
	assert.Empty(t, pending, "these calls get no answer")
}

// requireFailures waits for a few more attempts of each call of the workloads, none of which may be answered.
func (s *scenario) requireFailures(t *testing.T, workloads ...Workload) {
	t.Helper()
	begin := time.Now()

	for _, p := range callsOf(workloads...) {
		var answered, failed []Call
		soon(func() bool {
			answered, failed = tally(s.Calls(t), p, begin)
			return len(answered)+len(failed) >= 3
		})
		require.Empty(t, answered, "%s should be blocked", p)
		require.NotEmpty(t, failed, "%s was never tried", p)
	}
}

// noWantedCallHasFailed checks the bystanders from the start, and each new client from its repair on.
func (s *scenario) noWantedCallHasFailed(t *testing.T) {
	s.awaitAnswers(t, bystanders...)
	calls := s.Calls(t)

	for _, p := range slices.SortedFunc(maps.Keys(s.wantedSince), comparePairs) {
		answered, failed := tally(calls, p, s.wantedSince[p])
		t.Logf("%s: %d calls were answered", p, len(answered))
		if len(failed) > 0 {
			t.Errorf("%s failed %d times, first at %s: %s", p, len(failed), failed[0].Begin.UTC().Format(time.TimeOnly), failed[0].Problem)
		}
	}
}

func comparePairs(a, b pair) int { return strings.Compare(a.String(), b.String()) }

// compareWhy asks "weir why" about each pair, and tries the connection.
func (s *scenario) compareWhy(t *testing.T, pairs []pair) {
	var all sync.WaitGroup
	slots := make(chan struct{}, 8) // a dropped connection takes seconds

	for _, p := range pairs {
		slots <- struct{}{}
		all.Go(func() {
			s.compareWhyOf(t, p)
			<-slots
		})
	}
	all.Wait()
	t.Logf("compared %d pairs", len(pairs))
}

func (s *scenario) compareWhyOf(t *testing.T, p pair) {
	passes := s.Reaches(t, p.client, p.server)
	out, code := s.try(t, fmt.Sprintf("weir why --live %s %s:%d", deployment(p.client), deployment(p.server), Port))
	if passes {
		assert.Equal(t, 0, code, "%s passes, but why says:\n%s", p, out)
		return
	}

	assert.Equal(t, 1, code, "%s is blocked, but why says:\n%s", p, out)
	if p.server == db.Name { // the NetworkPolicies admit no client that Weir denies
		assert.True(t, strings.Contains(out, s.engine), "%s blocks %s, but why says:\n%s", s.engine, p, out)
	}
}
