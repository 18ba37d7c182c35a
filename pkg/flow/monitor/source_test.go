package monitor

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// fakeRing hands out fixed records and then waits.
type fakeRing struct {
	records [][]byte
	err     error
}

func (r fakeRing) Run(ctx context.Context, fn func([]byte)) error {
	for _, b := range r.records {
		fn(b)
	}
	if r.err == nil {
		<-ctx.Done()
	}
	return r.err
}

func TestTheSourceDecodesAndPassesOverRubbish(t *testing.T) {
	good := encodeRecord(t, sample())
	got := make(chan Event, 8)
	s := NewSource(fakeRing{records: [][]byte{good, {1, 2}, good}}, new(counters).losses(t), func(e Event) { got <- e }, slog.New(slog.DiscardHandler))
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error)
	go func() { done <- s.Run(ctx) }()
	for range 2 {
		if e := <-got; e.Rule != 17 || e.Time.After(time.Now().Add(24*time.Hour)) {
			t.Errorf("got %+v", e)
		}
	}
	cancel()
	if err := <-done; err != nil {
		t.Errorf("the end of the context is no failure: %v", err)
	}
	if s.malformed.Load() != 1 {
		t.Errorf("%d malformed records, want 1", s.malformed.Load())
	}
}

func TestTrap4NoRecordOfAnotherVersionIsMalformed(t *testing.T) {
	var got []Event
	var log strings.Builder
	s := NewSource(nil, nil, func(e Event) { got = append(got, e) }, slog.New(slog.NewTextHandler(&log, nil)))
	s.setClock()
	for _, b := range ofAllVersions(t) {
		s.take(b)
	}
	const versions, knownTypes = 3, 3
	require.Len(t, got, versions*knownTypes)
	for i := range got {
		require.EqualValues(t, i/knownTypes, got[i].Version)
		got[i].Version = 0
	}
	require.Equal(t, slices.Repeat(got[:knownTypes], versions), got)
	require.Zero(t, s.malformed.Load())
	require.EqualValues(t, versions*(256-knownTypes), s.Unknown())
	require.Equal(t, 1, strings.Count(log.String(), "different versions"))
}

func TestTheSourceEndsWithAFailureOfTheRingOrTheCounters(t *testing.T) {
	broken := errors.New("broken")
	require.ErrorIs(t, NewSource(fakeRing{err: broken}, new(counters).losses(t), nil, slog.Default()).Run(t.Context()), broken)
	require.ErrorIs(t, NewSource(fakeRing{}, (&counters{err: broken}).losses(t), nil, slog.Default()).Run(t.Context()), broken)
}
