package monitor

import (
	"context"
	"encoding/binary"
	"errors"
	"log/slog"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"github.com/weirnet/weir/pkg/bpf"
	"github.com/weirnet/weir/pkg/util/wait"
)

// tick is how often the counters of lost events are read and the wall clock is compared.
const tick = time.Second

// ring hands out the records of the data plane; maps/eventsmap is one.
type ring interface {
	// Run calls fn with every record until ctx ends, and returns nil then.
	Run(ctx context.Context, fn func([]byte)) error
}

// Source reads the ring for as long as the agent runs.
type Source struct {
	// OnAnswer gets the DNS answers that reach pods without the proxy, valid only during the call. It may be nil.
	OnAnswer func(endpoint uint16, client netip.Addr, at time.Time, message []byte)

	ring      ring
	losses    *Losses
	counting  sync.Mutex // guards losses
	publish   func(Event)
	logger    *slog.Logger
	malformed atomic.Uint64
	unknown   atomic.Uint64
	booted    atomic.Pointer[time.Time]
}

// NewSource makes a source that gives every event to publish, which must not block.
func NewSource(r ring, l *Losses, publish func(Event), logger *slog.Logger) *Source {
	return &Source{ring: r, losses: l, publish: publish, logger: logger}
}

// Unknown is the number of records of an unknown type. They do not count as malformed.
func (s *Source) Unknown() uint64 { return s.unknown.Load() }

// Run reads until ctx ends and returns nil then, or the failure of the ring.
func (s *Source) Run(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	var wg sync.WaitGroup
	defer wg.Wait()
	defer cancel()
	s.setClock()
	if err := s.losses.begin(s.publish, s.logger); err != nil {
		return err
	}
	wg.Go(func() { s.watch(ctx) })
	return s.ring.Run(ctx, s.take)
}

func (s *Source) take(record []byte) {
	if len(record) > recordSize && record[8] == typeDNSAnswer && s.OnAnswer != nil {
		at, message := s.booted.Load().Add(time.Duration(binary.NativeEndian.Uint64(record))), record[recordSize:]
		length := min(binary.NativeEndian.Uint32(record[20:]), uint32(len(message)))
		s.OnAnswer(binary.NativeEndian.Uint16(record[12:]), address(record[11], record[72:88]), at, message[:length])
		return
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
func (s *Source) watch(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-wait.Beat(tick):
		}
		s.setClock()
		if err := s.PublishLosses(); err != nil {
			s.logger.Warn("lost events cannot be counted", "error", err)
		}
	}
}

// PublishLosses does not wait for the next tick. Run must have begun to read the ring.
func (s *Source) PublishLosses() error {
	s.counting.Lock()
	defer s.counting.Unlock()
	return s.losses.tell(s.publish)
}

func (s *Source) setClock() {
	booted := timeOfBoot(bpf.BootTime, time.Now)
	s.booted.Store(&booted)
}
