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

	"github.com/weirnet/weir/pkg/flow"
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

type fakeLosses struct {
	n   uint64
	err error
}

func (l *fakeLosses) LostEvents() (uint64, error) { return l.n, l.err }

func TestTheSourceDecodesAndPassesOverRubbish(t *testing.T) {
	good := encodeRecord(t, sample())
	got := make(chan Event, 8)
	s := NewSource(fakeRing{records: [][]byte{good, {1, 2}, good}}, &fakeLosses{}, &fakeShares{}, func(e Event) { got <- e }, slog.New(slog.DiscardHandler))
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
	if s.Malformed() != 1 {
		t.Errorf("%d malformed records, want 1", s.Malformed())
	}
}

func TestTrap4NoRecordOfAnotherVersionIsMalformed(t *testing.T) {
	var got []Event
	var log strings.Builder
	s := NewSource(nil, nil, nil, func(e Event) { got = append(got, e) }, slog.New(slog.NewTextHandler(&log, nil)))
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
	require.Zero(t, s.Malformed())
	require.EqualValues(t, versions*(256-knownTypes), s.Unknown())
	require.Equal(t, 1, strings.Count(log.String(), "different versions"))
}

type fakeShares struct {
	leftOut map[uint16]uint64
	err     error
}

func (s *fakeShares) LeftOut() (map[uint16]uint64, error) { return s.leftOut, s.err }

func TestN54TheSourceTellsWhatAnEndpointLeftOut(t *testing.T) {
	var got []Event
	shares := &fakeShares{leftOut: map[uint16]uint64{7: 100}}
	s := NewSource(fakeRing{}, &fakeLosses{}, shares, func(e Event) { got = append(got, e) }, slog.New(slog.DiscardHandler))
	last := s.tellLeftOut(map[uint16]uint64{7: 100}) // of a former life
	shares.leftOut = map[uint16]uint64{7: 150, 9: 3}
	last = s.tellLeftOut(last)
	shares.err = errors.New("gone")
	if last = s.tellLeftOut(last); last[7] != 150 || len(got) != 2 {
		t.Fatalf("told %+v, the counters are at %v", got, last)
	}
	for _, e := range got {
		if e.Type != flow.Lost || e.Lost != map[uint16]uint64{7: 50, 9: 3}[e.Endpoint] {
			t.Errorf("told %+v", e)
		}
	}
	if err := s.Run(t.Context()); err == nil {
		t.Error("counters that cannot be read at the start are a failure")
	}
}

func TestTheSourceTellsOfLossesAndFailures(t *testing.T) {
	var got []Event
	l := &fakeLosses{n: 10}
	broken := errors.New("ring is broken")
	s := NewSource(fakeRing{err: broken}, l, &fakeShares{}, func(e Event) { got = append(got, e) }, slog.New(slog.DiscardHandler))
	if err := s.Run(t.Context()); !errors.Is(err, broken) {
		t.Errorf("the ring failed, but %v", err)
	}
	last := s.tellLosses(10)
	l.n = 14
	last = s.tellLosses(last)
	l.err = errors.New("gone")
	if last = s.tellLosses(last); last != 14 || len(got) != 1 || got[0].Type != flow.Lost || got[0].Lost != 4 {
		t.Errorf("told %+v, the counter is at %d", got, last)
	}
	if err := s.Run(t.Context()); err == nil {
		t.Error("a counter that cannot be read at the start is a failure")
	}
}
