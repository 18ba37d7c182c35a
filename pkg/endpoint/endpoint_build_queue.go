package endpoint

import (
	"context"
	"errors"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/weirnet/weir/pkg/endpoint/regeneration"
	"github.com/weirnet/weir/pkg/identity"
)

// ErrQueueClosed says that no more builds are handed out.
var ErrQueueClosed = errors.New("the build queue is closed")

// DefaultParallel is the default of endpointMaxRegenerationsInParallel: the
// number of processors, at least 2.
func DefaultParallel() int { return max(2, runtime.NumCPU()) }

// Build is one build that was taken from the queue. Hand it back with Done.
type Build struct {
	Endpoint *Endpoint
	Level    regeneration.Level // the highest of the merged requests
	Reasons  []string           // of the merged requests, oldest first, without repetition
	Queued   time.Time          // when the oldest request came
	Context  context.Context    // cancelled when the endpoint is taken from the queue

	class    class
	identity identity.NumericIdentity
	cancel   context.CancelFunc
	ended    chan struct{}
}

// class is the urgency of a build; the lowest is the most urgent.
type class uint8

const (
	classAdd     class = iota // the first build of a new pod, whose runtime waits
	classPolicy               // a change of a running pod
	classRestore              // the first build after a restart; the former policy is in force meanwhile
	classes
)

// patience is the number of builds that may overtake a class before it gets a turn.
var patience = [classes]int{classPolicy: 2, classRestore: 6}

func classOf(r *Row) class {
	switch {
	case r.Enforces():
		return classPolicy
	case r.Restored:
		return classRestore
	}
	return classAdd
}

// maxReasons bounds what a queued build remembers of merged requests.
const maxReasons = 8

// BuildQueue hands out builds by class, and within a class in the order of the requests: at
// most one at a time for each endpoint, and at most a given number in total. A request for an
// endpoint that is already queued is merged into the queued one. So the queue is never longer
// than the list of endpoints, and loses nothing.
type BuildQueue struct {
	limit   int
	started atomic.Bool

	mu      sync.Mutex
	changed *sync.Cond
	waiting []*Build
	running map[*Endpoint]*Build
	closed  bool

	overtaken [classes]int                      // builds of other classes since the class had a turn
	restored  map[identity.NumericIdentity]bool // identities of the restored endpoints
}

// NewBuildQueue returns a queue that lets parallel builds run at a time
// (endpointMaxRegenerationsInParallel); 0 means DefaultParallel.
func NewBuildQueue(parallel int) *BuildQueue {
	if parallel <= 0 {
		parallel = DefaultParallel()
	}
	q := &BuildQueue{limit: parallel, running: map[*Endpoint]*Build{}, restored: map[identity.NumericIdentity]bool{}}
	q.changed = sync.NewCond(&q.mu)
	return q
}

// Start says that builds are taken from now on. Before, nobody waits for a restored endpoint,
// because its build waits for the identities of all others.
func (q *BuildQueue) Start() { q.started.Store(true) }

// Enqueue asks for a build. A request that is merged keeps its place in the
// queue. After Close it does nothing.
func (q *BuildQueue) Enqueue(e *Endpoint, level regeneration.Level, reason string) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.closed {
		return
	}
	i := slices.IndexFunc(q.waiting, func(b *Build) bool { return b.Endpoint == e })
	if i < 0 {
		i = len(q.waiting)
		q.waiting = append(q.waiting, &Build{Endpoint: e, Level: level, Queued: time.Now(), ended: make(chan struct{})})
	}
	b, row := q.waiting[i], e.Row()
	b.Level, b.class, b.identity = regeneration.Max(b.Level, level), classOf(row), row.Identity
	if len(b.Reasons) < maxReasons && !slices.Contains(b.Reasons, reason) {
		b.Reasons = append(b.Reasons, reason)
	}
	if b.class == classRestore {
		q.restored[b.identity] = true
	}
	q.changed.Broadcast()
}

// Next waits for a build that may run. It fails with ErrQueueClosed or with the
// context's error.
func (q *BuildQueue) Next(ctx context.Context) (*Build, error) {
	stop := context.AfterFunc(ctx, func() {
		q.mu.Lock()
		defer q.mu.Unlock()
		q.changed.Broadcast()
	})
	defer stop()
	q.mu.Lock()
	defer q.mu.Unlock()
	for {
		if q.closed {
			return nil, ErrQueueClosed
		}
		if err := ctx.Err(); err != nil {
			return nil, err
		}
		if b := q.pick(); b != nil {
			b.Context, b.cancel = context.WithCancel(ctx)
			q.running[b.Endpoint] = b
			return b, nil
		}
		q.changed.Wait()
	}
}

// pick takes the next build of the most urgent class, or of a class whose patience has ended.
func (q *BuildQueue) pick() *Build {
	if len(q.running) >= q.limit {
		return nil
	}
	heads := q.heads()
	var next *Build
	for c, b := range heads {
		if b == nil {
			continue
		}
		if next == nil || q.overtaken[c] >= patience[c] {
			next = b
		}
		q.overtaken[c]++
	}
	if next != nil {
		q.overtaken[next.class] = 0
		q.waiting = slices.DeleteFunc(q.waiting, func(b *Build) bool { return b == next })
	}
	return next
}

// heads returns the oldest build of each class that may run. A new identity never overtakes a
// restored endpoint, because the former policy of that endpoint cannot deny it yet.
func (q *BuildQueue) heads() (heads [classes]*Build) {
	for _, b := range q.waiting {
		mustWait := q.running[b.Endpoint] != nil || heads[classRestore] != nil && !q.restored[b.identity]
		if heads[b.class] == nil && !mustWait {
			heads[b.class] = b
		}
	}
	return heads
}

// Done ends a build and lets the next one run.
func (q *BuildQueue) Done(b *Build) {
	b.cancel()
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.running[b.Endpoint] == b {
		delete(q.running, b.Endpoint)
		close(b.ended)
	}
	q.changed.Broadcast()
}

// Cancel forgets the endpoint's queued build and cancels the one that runs. It
// returns when none runs any more, or with the context's error.
func (q *BuildQueue) Cancel(ctx context.Context, e *Endpoint) error {
	q.mu.Lock()
	q.waiting = slices.DeleteFunc(q.waiting, func(b *Build) bool { return b.Endpoint == e })
	b := q.running[e]
	q.mu.Unlock()
	if b == nil {
		return nil
	}
	b.cancel()
	select {
	case <-b.ended:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// Load says how many builds wait and how many run.
func (q *BuildQueue) Load() (waiting, running int) {
	q.mu.Lock()
	defer q.mu.Unlock()
	return len(q.waiting), len(q.running)
}

// Close drops the waiting builds, cancels the running ones and makes Next fail.
func (q *BuildQueue) Close() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.closed, q.waiting = true, nil
	for _, b := range q.running {
		b.cancel()
	}
	q.changed.Broadcast()
}
