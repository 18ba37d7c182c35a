package regenerator

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/weirnet/weir/pkg/endpoint"
	"github.com/weirnet/weir/pkg/endpoint/regeneration"
	"github.com/weirnet/weir/pkg/maps/lxcmap"
	"github.com/weirnet/weir/pkg/util/fault"
	"github.com/weirnet/weir/pkg/util/wait"
)

// undoTimeout bounds the time in which a failed build undoes its steps.
const undoTimeout = 30 * time.Second

// Regenerator consumes the build queue.
type Regenerator struct {
	cfg   Config
	holds [lxcmap.MaxEndpoints]sync.Mutex // see hold

	mu      sync.Mutex
	retries map[*endpoint.Endpoint]*retry
	closed  bool

	stop    context.CancelFunc
	workers sync.WaitGroup
}

// retry holds the pauses after failures in a row, and the timer of the next attempt.
type retry struct {
	pauses wait.Backoff
	timer  *time.Timer
}

// New returns a Regenerator that does nothing before Start.
func New(cfg Config) *Regenerator {
	if cfg.RetryMin <= 0 {
		cfg.RetryMin = time.Second
	}
	if cfg.RetryMax <= 0 {
		cfg.RetryMax = time.Minute
	}
	return &Regenerator{cfg: cfg, retries: map[*endpoint.Endpoint]*retry{}, stop: func() {}}
}

// Start begins to build. Call it once, when all restored endpoints are registered.
func (r *Regenerator) Start() {
	ctx, cancel := context.WithCancel(context.Background())
	r.stop = cancel
	r.cfg.Queue.Start()
	r.workers.Add(1)
	go r.dispatch(ctx)
}

// Close ends running builds and waits for them. The kernel keeps its state.
func (r *Regenerator) Close() {
	r.stop()
	r.mu.Lock()
	r.closed = true
	for _, t := range r.retries {
		t.timer.Stop()
	}
	r.mu.Unlock()
	r.workers.Wait()
}

// dispatch starts a goroutine for each build that the queue lets run.
func (r *Regenerator) dispatch(ctx context.Context) {
	defer r.workers.Done()
	for {
		b, err := r.cfg.Queue.Next(ctx)
		if err != nil {
			return
		}
		r.workers.Add(1)
		go func() {
			defer r.workers.Done()
			defer r.cfg.Queue.Done(b)
			r.build(b)
		}()
	}
}

// build runs one build and settles its outcome.
func (r *Regenerator) build(b *endpoint.Build) {
	e := b.Endpoint
	r.hold(e).Lock()
	defer r.hold(e).Unlock()
	row, level, ok := e.BeginBuild()
	if !ok {
		return
	}
	level = regeneration.Max(level, b.Level)
	work := &work{r: r, e: e, row: row, level: level}
	out, err := work.run(b.Context)
	if errors.Is(err, errStale) {
		// This was no attempt at the revision: a new identity must not be used before this
		// endpoint's policy knows it. So the policy is built at once, under the old identity.
		if e.FailBuild(err, level, 0) {
			e.Retry(level, err.Error())
		}
		return
	}
	if err != nil {
		retry := e.FailBuild(err, level, work.resolved.Revision)
		if e.Alive().Err() != nil || b.Context.Err() != nil {
			return
		}
		e.Logger("").Warn("Endpoint not built; the state before the build stays in force", endpoint.LogError, err, "retry", retry)
		if retry {
			r.retryLater(e, level, err.Error())
		}
		return
	}
	if out.Refused != "" {
		retry := e.CommitPolicy(out, level)
		e.Logger("").Warn("New programs not loaded; the former programs keep running, with the current policy", endpoint.LogError, out.Refused, "retry", retry)
		if retry {
			r.retryLater(e, regeneration.LevelLoad, out.Refused)
		}
		return
	}
	leave := e.Enter(regeneration.StationReady, "")
	var ready bool
	_ = fault.Around(fault.Station, string(regeneration.StationReady), func() error { ready = e.CommitBuild(out); return nil }) // tests only kill here
	if !ready {
		return // a newer build is queued and will pass the station
	}
	leave(nil)
	if out.Degraded != "" {
		r.retryLater(e, regeneration.LevelPolicy, "retry: "+out.Degraded)
		return
	}
	r.forget(e)
}

// retryLater asks for another build after a delay that doubles with every
// failure in a row. Other requests for a build do not wait for it.
func (r *Regenerator) retryLater(e *endpoint.Endpoint, level regeneration.Level, reason string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.closed {
		return
	}
	t := r.retries[e]
	if t == nil {
		t = &retry{pauses: wait.Backoff{First: r.cfg.RetryMin, Limit: r.cfg.RetryMax}}
		r.retries[e] = t
	} else {
		t.timer.Stop()
	}
	pause := t.pauses.Next()
	e.Note(endpoint.TopicBPF, endpoint.SeverityWarning, "next attempt in %s", pause)
	t.timer = time.AfterFunc(pause, func() { e.Retry(level, reason) })
}

// forget resets the pauses.
func (r *Regenerator) forget(e *endpoint.Endpoint) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if t := r.retries[e]; t != nil {
		t.timer.Stop()
		delete(r.retries, e)
	}
}

// owner is the name under which an endpoint's addresses are published.
func owner(id uint16) string { return fmt.Sprintf("endpoint/%d", id) }
