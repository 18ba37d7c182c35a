package encryption

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/weirnet/weir/pkg/util/wait"
)

const (
	publishTimeout = 15 * time.Second
	republishAfter = time.Second // a write that has failed, or that another writer has undone
)

var errNotRead = errors.New("it has not been read yet")

// store is this node's view of an Exchange. It keeps the node's own record there.
type store struct {
	exchange Exchange
	node     string
	due      chan struct{} // the own record may differ from the published one

	mu                sync.Mutex
	records           map[string]string // the last report, which stays during an outage; nil: there was none
	own               string            // empty: not known yet
	readErr, writeErr error
}

func newStore(e Exchange, node string) *store {
	return &store{exchange: e, node: node, due: make(chan struct{}, 1), readErr: errNotRead}
}

// view returns the records, and why they may be out of date.
func (s *store) view() (map[string]string, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case s.readErr != nil:
		return s.records, fmt.Errorf("the keys of other nodes cannot be read from %s: %w", s.exchange, s.readErr)
	case s.writeErr != nil && s.records[s.node] != s.own:
		return s.records, fmt.Errorf("the key of this node cannot be written to %s: %w", s.exchange, s.writeErr)
	}
	return s.records, nil
}

func (s *store) setOwn(r record) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if text := r.String(); text != s.own {
		s.own = text
		wait.Signal(s.due)
	}
}

// run calls changed after each report, until ctx ends.
func (s *store) run(ctx context.Context, changed func()) {
	watch, stop := context.WithCancel(context.WithoutCancel(ctx)) // it ends after the last write
	var watching sync.WaitGroup
	defer watching.Wait()
	defer stop()

	watching.Go(func() {
		s.exchange.Watch(watch, func(records map[string]string, err error) {
			s.mu.Lock()
			s.readErr = err
			if err == nil {
				s.records = records
			}
			s.mu.Unlock()

			wait.Signal(s.due)
			changed()
		})
	})

	s.publish(ctx)
}

// publish writes a new record at once, and the same one again only after a pause.
func (s *store) publish(ctx context.Context) {
	var written string
	var again <-chan time.Time // nil: the pause is over
	for {
		select {
		case <-ctx.Done():
			return
		case <-again:
			again = nil
		case <-s.due:
		}

		s.mu.Lock()
		own := s.own
		differs := s.readErr == nil && s.records[s.node] != s.own
		s.mu.Unlock()
		pausing := own == written && again != nil
		if own == "" || !differs || pausing {
			continue
		}

		call, cancel := context.WithTimeout(ctx, publishTimeout)
		err := s.exchange.Publish(call, own)
		cancel()

		s.mu.Lock()
		s.writeErr = err
		s.mu.Unlock()
		written = own
		again = time.After(republishAfter)
	}
}
