package relabel

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/weirnet/weir/pkg/endpoint/metadata"
	"github.com/weirnet/weir/pkg/endpoint/restorer"
	"github.com/weirnet/weir/pkg/endpointmanager"
	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/identity/cache"
	"github.com/weirnet/weir/pkg/ipcache"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/node"
	"github.com/weirnet/weir/pkg/policy/repository"
	"github.com/weirnet/weir/pkg/util/wait"
)

const (
	moveTimeout = 15 * time.Second // of one attempt; the next one continues its work
	retryAfter  = time.Second
)

// Config of a Mover. All fields are required.
type Config struct {
	Logger     *slog.Logger
	Filter     *labels.Filter // as configured
	Found      *restorer.Survey
	Endpoints  *endpointmanager.Manager
	Local      *metadata.Resolver
	Remote     *node.Node
	Ports      *node.Ports
	Identities *cache.Cache
	Addresses  *ipcache.IPCache
	Policies   *repository.Repository
}

// Mover changes the keys that count in addition to the filter. Lists of keys are sorted.
type Mover struct {
	cfg  Config
	wake chan struct{}

	moving     sync.Mutex                 // one move or renumbering at a time
	held       []identity.NumericIdentity // both identities of the pods that move; Restore owns it, later moving guards it
	unfinished bool                       // the policy has the moves of a Renumber that failed; moving guards it

	mu      sync.Mutex
	goal    *goal // nil: none since Assume
	problem error // of the last attempt
}

// goal is a list of keys; done is closed when exactly these count in the kernel.
type goal struct {
	keys []string
	done chan struct{}
}

// New returns a Mover that changes no identity before Run.
func New(cfg Config) *Mover { return &Mover{cfg: cfg, wake: make(chan struct{}, 1)} }

// Restored reports whether pods of the last agent are running.
func (m *Mover) Restored() bool { return len(m.cfg.Found.Records) > 0 }

// Assume makes the keys count for pods that come or change, and moves no pod. Call it only
// while no move runs.
func (m *Mover) Assume(keys []string) {
	f := m.cfg.Filter.With(keys...)
	m.cfg.Local.Assume(f)
	m.cfg.Remote.Assume(f)
	m.mu.Lock()
	defer m.mu.Unlock()
	m.goal = nil
}

// Want starts a move to exactly these keys, unless they are wanted already. moved returns
// when they count in the kernel; if its context ends first, the error says why they do not.
func (m *Mover) Want(keys []string) (moved func(context.Context) error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.goal == nil || !slices.Equal(m.goal.keys, keys) {
		m.goal = &goal{keys, make(chan struct{})}
		wait.Signal(m.wake)
	}
	done := m.goal.done
	return func(ctx context.Context) error {
		select {
		case <-done:
			return nil
		case <-ctx.Done():
		}
		m.mu.Lock()
		defer m.mu.Unlock()
		if m.problem != nil {
			return m.problem
		}
		return errors.New("the pods are still changing their identities")
	}
}

// Run makes the moves until ctx ends. Start it when endpoints can be built.
func (m *Mover) Run(ctx context.Context) {
	var reached *goal
	var again <-chan time.Time
	for {
		select {
		case <-ctx.Done():
			return
		case <-m.wake:
		case <-again:
		}
		m.mu.Lock()
		g, before := m.goal, m.problem
		m.mu.Unlock()
		if g == nil || g == reached {
			continue
		}
		err := m.move(ctx, m.cfg.Filter.With(g.keys...))
		m.mu.Lock()
		m.problem = err
		m.mu.Unlock()
		if err == nil {
			reached = g
			close(g.done)
			continue
		}
		if again = time.After(retryAfter); ctx.Err() == nil && err.Error() != fmt.Sprint(before) {
			m.cfg.Logger.Warn("The labels that count for identities cannot change yet; trying again", "keys", g.keys, "error", err)
		}
	}
}
