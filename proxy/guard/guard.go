package guard

import (
	"fmt"
	"maps"
	"reflect"
	"sync"
	"sync/atomic"

	"github.com/weirnet/weir/pkg/policy/l7"
	"github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/proxy/wire"
	"github.com/weirnet/weir/pkg/util/wait"
)

const maxRecords = 16384

// Guard is safe for concurrent use, but calls of SetPolicy must not overlap.
type Guard struct {
	lookup   func(Tuple) (Row, bool)
	policy   atomic.Pointer[policy]
	answered chan struct{}

	mu       sync.Mutex
	records  []wire.Access
	problems map[wire.Problem]uint64
}

type policy struct {
	wire.Policy
	compiled map[types.L7SetID]*l7.Set
	replaced chan struct{}
	names    selectorIndex
}

// New returns a Guard without sets. lookup reads a flow from the kernel, if it is there.
func New(lookup func(Tuple) (Row, bool)) *Guard {
	g := &Guard{answered: make(chan struct{}, 1), problems: map[wire.Problem]uint64{}}
	g.lookup = func(t Tuple) (Row, bool) {
		row, found := lookup(t)
		return g.policy.Load().withoutOpenTLS(row), found
	}
	g.policy.Store(&policy{replaced: make(chan struct{})})
	return g
}

// SetPolicy puts all sets of p in force, or none. The error may wrap an *l7.RuleError.
func (g *Guard) SetPolicy(p wire.Policy) error {
	old := g.policy.Load()
	compiled := map[types.L7SetID]*l7.Set{types.L7Everything: l7.Everything}
	for id, set := range p.Sets {
		c := old.compiled[id]
		if c == nil || !reflect.DeepEqual(set, old.Sets[id]) {
			var err error
			if c, err = l7.Compile(set); err != nil {
				return fmt.Errorf("compile set %d: %w", id, err)
			}
		}
		compiled[id] = c
	}
	g.policy.Store(&policy{p, compiled, make(chan struct{}), indexSelectors(old.NameSets, p.NameSets)})
	close(old.replaced)
	return nil
}

// DNS returns the settings of the policy in force.
func (g *Guard) DNS() wire.DNSConfig { return g.policy.Load().DNS }

// LogsQuery reports whether records keep the query strings of HTTP requests.
func (g *Guard) LogsQuery() bool { return g.policy.Load().LogQuery }

// Log queues a record. If 16,384 are waiting, it counts the record as lost.
func (g *Guard) Log(a wire.Access) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if len(g.records) >= maxRecords {
		g.problems[wire.LogLost]++
		return
	}
	g.records = append(g.records, a)
	if a.DNS != nil && len(a.DNS.Addrs) > 0 {
		wait.Signal(g.answered)
	}
}

// Answered receives when the record of a DNS answer with addresses was queued. The agent needs
// it soon, to name the connection that follows.
func (g *Guard) Answered() <-chan struct{} { return g.answered }

// TakeLog empties the queue and returns its records, oldest first.
func (g *Guard) TakeLog() []wire.Access {
	g.mu.Lock()
	defer g.mu.Unlock()
	records := g.records
	g.records = make([]wire.Access, 0, len(records))
	return records
}

// Count counts one event.
func (g *Guard) Count(p wire.Problem) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.problems[p]++
}

// Problems returns a copy of the counts.
func (g *Guard) Problems() map[wire.Problem]uint64 {
	g.mu.Lock()
	defer g.mu.Unlock()
	return maps.Clone(g.problems)
}
