package endpoint

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/weirnet/weir/pkg/endpoint/regeneration"
	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/labels"
)

// Config holds what all endpoints of an agent share. All fields are required
// except AnnouncePorts, Observe, BootID and Settings.
type Config struct {
	Logger     *slog.Logger
	StateDir   string        // <state>/endpoints: has one directory per endpoint, named by its number
	BootID     string        // of this boot: records of another boot do not count
	Settings   *SettingsBook // settings of pods that outlive reboots; nil: settings end with the boot
	Queue      *BuildQueue
	Identities identities
	// AnnouncePorts returns when the policies of all endpoints know the named ports of a row
	// under the identity that it is about to get.
	AnnouncePorts func(context.Context, *Row, identity.NumericIdentity) error
	// Observe is called for every change, in order, by the goroutine that has the
	// turn. It must not block and must not take a turn of the endpoint. old is nil
	// for the first row.
	Observe func(old, new *Row)
}

// ErrNotAlive is wrapped by all errors which say that an endpoint can no longer be
// changed.
var ErrNotAlive = errors.New("endpoint is going away")

// NotAliveError says in which state an endpoint refused a change.
type NotAliveError struct {
	ID    uint16
	State regeneration.State
}

// Error names the endpoint and its state.
func (e *NotAliveError) Error() string {
	return fmt.Sprintf("endpoint %d is %s and can no longer be changed", e.ID, e.State)
}

// Unwrap makes errors.Is(err, ErrNotAlive) true.
func (e *NotAliveError) Unwrap() error { return ErrNotAlive }

// NotReadyError says which stations an endpoint reached that did not become ready in
// time.
type NotReadyError struct {
	ID      uint16
	Passed  regeneration.Station // the last station passed; may be empty
	Waiting regeneration.Station // the station that is being passed or has failed, else the next one; empty after the last
	Reason  string               // the last error; may be empty
	Err     error                // the context's, or a NotAliveError
}

// Error names the stations and the reason.
func (e *NotReadyError) Error() string {
	s := fmt.Sprintf("endpoint %d is not ready; last station passed %s, waiting for %s", e.ID, cmp.Or(e.Passed, "none"), cmp.Or(e.Waiting, "nothing"))
	if e.Reason != "" {
		s += ": " + e.Reason
	}
	return s + ": " + e.Err.Error()
}

// Unwrap returns why the wait ended.
func (e *NotReadyError) Unwrap() error { return e.Err }

// Stations returns the last station passed and the one for which the endpoint waits.
func (e *NotReadyError) Stations() (last, waiting regeneration.Station) { return e.Passed, e.Waiting }

// Endpoint is one attached pod.
type Endpoint struct {
	ID  uint16
	cfg Config
	log *slog.Logger

	pub    atomic.Pointer[publication]
	status *status

	alive context.Context // ends when the endpoint is disconnecting or the agent stops
	kill  context.CancelFunc

	changing chan struct{} // holds one element while somebody changes settings

	// The right to change the endpoint is in one of these two channels, with a turn, or with the owner.
	free  chan struct{}
	ended chan *Turn // a turn after which the owner may have to write the record

	quit     chan struct{}
	quitOnce sync.Once
	done     chan struct{} // the owner has ended
	workers  sync.WaitGroup

	own owned // belongs to the goroutine that has the turn
}

// owned is the mutable state that is not in the row.
type owned struct {
	pending   regeneration.Level // level of the builds requested while none could be queued
	resolving bool               // a goroutine is allocating the identity
	building  bool
	buildID   identity.NumericIdentity     // identity that the running build puts into the kernel
	buildFor  uint64                       // LabelRevision of its labels
	prefixes  [2]*identity.NumericIdentity // by family, as told during the running build
	held      map[identity.NumericIdentity]labels.LabelArray
	extra     recordExtra // unknown fields of the record
	gone      bool        // the record was removed and must not come back
	retry     bool        // the last write of the record failed
}

// publication is a row with a channel that is closed when the next row is published.
type publication struct {
	row  *Row
	next chan struct{}
}

// New starts an endpoint in the state waiting-for-identity and writes its record. The
// spec needs ID, Link and Pod. The kernel does not know the endpoint yet.
func New(cfg Config, spec Spec) (*Endpoint, error) {
	spec.Created, spec.BootID = time.Now(), cfg.BootID
	if kept, ok := cfg.Settings.Of(spec.Pod); ok {
		spec.Settings = kept
	}
	row := Row{
		State: regeneration.StateWaitingForIdentity, Reason: "labels are not known yet",
		Spec: spec, Wish: Wish{Bandwidth: spec.AskedBandwidth},
	}
	e := newEndpoint(cfg, row, nil)
	if err := writeRecord(cfg.StateDir, recordOf(&row, nil)); err != nil {
		_ = os.Remove(recordDir(cfg.StateDir, row.ID)) // fails if it was not made, or is not empty
		return nil, err
	}
	e.start()
	return e, nil
}

func newEndpoint(cfg Config, row Row, extra recordExtra) *Endpoint {
	e := &Endpoint{
		ID: row.ID, cfg: cfg, log: newLogger(cfg.Logger, row.ID, row.Pod),
		status: newStatus(), free: make(chan struct{}, 1), ended: make(chan *Turn, 1), changing: make(chan struct{}, 1),
		quit: make(chan struct{}), done: make(chan struct{}),
	}
	e.alive, e.kill = context.WithCancel(context.Background())
	e.own.held = map[identity.NumericIdentity]labels.LabelArray{}
	e.own.extra = extra
	row.Seq = 1
	e.pub.Store(&publication{row: &row, next: make(chan struct{})})
	return e
}

func (e *Endpoint) start() {
	if e.cfg.Observe != nil {
		e.cfg.Observe(nil, e.Row())
	}
	e.workers.Add(1)
	go e.owner()
}

// Row returns the current snapshot. It never blocks.
func (e *Endpoint) Row() *Row { return e.pub.Load().row }

// Alive ends when the endpoint starts to disconnect, or the agent stops.
func (e *Endpoint) Alive() context.Context { return e.alive }

// Close ends the endpoint's goroutines without touching the kernel or the
// record, as a stopping agent does.
func (e *Endpoint) Close() {
	e.kill()
	e.quitOnce.Do(func() { close(e.quit) })
	e.workers.Wait()
}

// Wait blocks until the condition holds for the row, and returns that row. It
// fails with the context's error, or with ErrNotAlive once the endpoint's owner
// has ended.
func (e *Endpoint) Wait(ctx context.Context, cond func(*Row) bool) (*Row, error) {
	for {
		p := e.pub.Load()
		if cond(p.row) {
			return p.row, nil
		}
		select {
		case <-p.next:
		case <-ctx.Done():
			return p.row, ctx.Err()
		case <-e.done:
			if row := e.Row(); cond(row) {
				return row, nil
			}
			return e.Row(), e.notAlive()
		}
	}
}

// WaitReady blocks until the endpoint has been ready once, with labels and policy at
// least as new as those at the time of the call. It does not wait until the endpoint is
// fully up to date, because with constant changes that may never happen. The error is a
// NotReadyError.
func (e *Endpoint) WaitReady(ctx context.Context) error {
	asked := e.Row()
	row, err := e.Wait(ctx, func(r *Row) bool { return r.readyFor(asked) || !r.State.Alive() })
	if err == nil && row.readyFor(asked) {
		return nil
	}
	if err == nil {
		err = e.notAlive()
	}
	passed, waiting := e.Progress()
	if waiting == "" {
		waiting = passed.Next()
	}
	return &NotReadyError{ID: e.ID, Passed: passed, Waiting: waiting, Reason: row.Reason, Err: err}
}

func (e *Endpoint) notAlive() error {
	return &NotAliveError{ID: e.ID, State: e.Row().State}
}

// owner is the goroutine that owns the mutable state: it lends it to one turn
// at a time, and keeps the record on disk equal to the result. A turn that cannot
// have changed the record passes the state on without waking the owner.
func (e *Endpoint) owner() {
	defer e.workers.Done()
	defer close(e.done)
	again := time.NewTimer(time.Hour)
	again.Stop()
	defer again.Stop()
	for {
		e.free <- struct{}{}
		var t *Turn
		select {
		case t = <-e.ended:
		case <-again.C:
			t = e.reclaim()
		case <-e.quit:
			if t = e.reclaim(); t != nil && (e.own.retry || recordDiffers(t.old, e.Row())) {
				e.persist()
			}
			return
		}
		if t == nil || e.own.retry || recordDiffers(t.old, e.Row()) {
			e.persist()
		}
		if e.own.retry {
			again.Reset(time.Second)
		}
		if e.Row().State.Terminal() {
			return
		}
	}
}

// reclaim waits until the owner has the mutable state. It returns the turn from which it came,
// if that may have changed the record.
func (e *Endpoint) reclaim() *Turn {
	select {
	case t := <-e.ended:
		return t
	case <-e.free:
		return nil
	}
}

// persist writes the record. A failure is kept in the status log and retried.
func (e *Endpoint) persist() {
	if e.own.gone {
		e.own.retry = false
		return
	}
	err := writeRecord(e.cfg.StateDir, recordOf(e.Row(), e.own.extra))
	if err != nil && !e.own.retry {
		e.Note(TopicOther, SeverityFailure, "record not written, will be retried: %v", err)
		e.log.Warn("Endpoint record not written; retrying every second", LogError, err)
	}
	e.own.retry = err != nil
}
