package monitor

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/weirnet/weir/pkg/bpf"
	"github.com/weirnet/weir/pkg/flow"
)

// tick is how often the counters of lost events are read and the wall clock is compared.
const tick = time.Second

// ring hands out the records of the data plane; maps/eventsmap is one.
type ring interface {
	// Run calls fn with every record until ctx ends, and returns nil then.
	Run(ctx context.Context, fn func([]byte)) error
}

// losses counts the records that found no room; maps/metricsmap is one.
type losses interface {
	LostEvents() (uint64, error)
}

// shares counts the events that an endpoint's programs left out, because the endpoint had
// more than its share; maps/eventsmap is one.
type shares interface {
	LeftOut() (map[uint16]uint64, error)
}

// Source reads the ring for as long as the agent runs.
type Source struct {
	ring      ring
	losses    losses
	shares    shares
	publish   func(Event)
	logger    *slog.Logger
	malformed atomic.Uint64
	unknown   atomic.Uint64
	taken     atomic.Bool // an event was read since the last tick
	booted    atomic.Pointer[time.Time]
}

// NewSource makes a source that gives every event to publish, which must not block.
func NewSource(r ring, l losses, s shares, publish func(Event), logger *slog.Logger) *Source {
	return &Source{ring: r, losses: l, shares: s, publish: publish, logger: logger}
}

// Malformed is the number of records that could not be decoded.
func (s *Source) Malformed() uint64 { return s.malformed.Load() }

// Unknown is the number of records of an unknown type. They do not count as malformed.
func (s *Source) Unknown() uint64 { return s.unknown.Load() }

// Run reads until ctx ends and returns nil then, or the failure of the ring.
func (s *Source) Run(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	var wg sync.WaitGroup
	defer wg.Wait()
	defer cancel()
	s.setClock()
	last, err := s.losses.LostEvents()
	if err != nil {
		return err
	}
	leftOut, err := s.shares.LeftOut()
	if err != nil {
		return err
	}
	wg.Go(func() { s.watch(ctx, last, leftOut) })
	return s.ring.Run(ctx, s.take)
}

func (s *Source) take(record []byte) {
	if !s.taken.Load() {
		s.taken.Store(true)
	}
	e, err := Decode(record, *s.booted.Load())
	if err != nil {
		count := &s.malformed
		if errors.Is(err, errUnknownType) {
			count = &s.unknown
		}
		if count.Add(1) == 1 { // log only the first one
			s.logger.Warn("an event could not be decoded", "error", err)
		}
		return
	}
	s.publish(e)
}

// watch publishes losses, and follows changes of the wall clock.
func (s *Source) watch(ctx context.Context, last uint64, leftOut map[uint16]uint64) {
	ticker := time.NewTicker(tick)
	defer ticker.Stop()
	for before := true; ; {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		}
		s.setClock()
		last = s.tellLosses(last)
		now := s.taken.Swap(false)
		if now || before { // without events none can be left out, and reading the many counters costs time
			leftOut = s.tellLeftOut(leftOut)
		}
		before = now
	}
}

// tellLeftOut publishes how many events each endpoint has left out since the counters had
// the values last, and returns their new values.
func (s *Source) tellLeftOut(last map[uint16]uint64) map[uint16]uint64 {
	now, err := s.shares.LeftOut()
	if err != nil {
		s.logger.Warn("the counters of events that endpoints left out cannot be read", "error", err)
		return last
	}
	for id, n := range now {
		if n > last[id] {
			s.publish(Event{Type: flow.Lost, Endpoint: id, Lost: n - last[id], Time: time.Now()})
		}
	}
	return now
}

// tellLosses publishes how many events were lost since the counter had the value last,
// and returns its new value.
func (s *Source) tellLosses(last uint64) uint64 {
	now, err := s.losses.LostEvents()
	if err != nil {
		s.logger.Warn("the counter of lost events cannot be read", "error", err)
		return last
	}
	if now > last {
		s.publish(Event{Type: flow.Lost, Lost: now - last, Time: time.Now()})
	}
	return now
}

func (s *Source) setClock() {
	booted := time.Now().Add(-bpf.BootTime())
	s.booted.Store(&booted)
}
