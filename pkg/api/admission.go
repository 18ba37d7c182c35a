package api

import (
	"log/slog"
	"sync"
	"time"

	"github.com/weirnet/weir/api/v1"
)

// DefaultParallel is the default of Config.Parallel. It lets all pods of a node start at once.
const DefaultParallel = 256

const (
	retryAfter = time.Second // the shortest time that the header Retry-After can express
	warnEvery  = time.Minute
)

// admission bounds the running requests of each operation. So a storm of ADDs uses bounded
// memory, and blocks neither deletions nor the status.
type admission struct {
	limit     int
	log       *slog.Logger
	onRefused func(pattern string) // may be nil

	mu      sync.Mutex
	running map[string]int // by route
	warned  time.Time
}

// enter admits a request whose body may have the given size, or returns CodeBusy. A request
// counts once for each maxBody of that size. After a success, call leave.
func (a *admission) enter(operation string, size int64) (leave func(), err error) {
	weight := int(size / maxBody)
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.running[operation] < a.limit {
		a.running[operation] += weight
		return func() {
			a.mu.Lock()
			defer a.mu.Unlock()
			a.running[operation] -= weight
		}, nil
	}
	if a.onRefused != nil {
		a.onRefused(operation)
	}
	if time.Since(a.warned) > warnEvery {
		a.warned = time.Now()
		a.log.Warn("Requests are refused because too many are running; their clients try again", "operation", operation, "requests-in-parallel", a.limit)
	}
	busy := v1.Errorf(v1.CodeBusy, "try again, or raise the agent's setting requests-in-parallel", "%s: the agent is busy with too many such requests", operation)
	busy.RetryAfter = retryAfter
	return nil, busy
}
