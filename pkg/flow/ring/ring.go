package ring

import (
	"sync"
	"time"

	"github.com/weirnet/weir/pkg/flow"
)

// chunkFlows is the number of flows for which memory is allocated at a time.
const chunkFlows = 128

// Ring holds the newest flows. Flows are numbered from 0 in the order of Put.
type Ring struct {
	size    uint64
	origin  *flow.Origin
	started time.Time

	mu     sync.Mutex
	chunks []*[chunkFlows]flow.Flow // nil until a flow gets there
	end    uint64                   // number of the next flow
	told   uint64                   // number of events in all flows so far
	gone   uint64                   // number of events in the overwritten flows
	news   chan struct{}            // closed by the next Put; nil: nobody waits
}

// New returns an empty ring for size flows, at least one.
// origin names their agent.
func New(origin *flow.Origin, size int) *Ring {
	n := max(size, 1)
	return &Ring{size: uint64(n), origin: origin, started: time.Now(), chunks: make([]*[chunkFlows]flow.Flow, (n+chunkFlows-1)/chunkFlows)}
}

// Status describes a ring.
type Status struct {
	Origin     *flow.Origin
	Held, Size uint64 // flows that it has, and that it has room for
	Seen       uint64 // flows since Started
	Started    time.Time
}

// Status returns the present state.
func (r *Ring) Status() Status {
	r.mu.Lock()
	defer r.mu.Unlock()
	return Status{Origin: r.origin, Held: r.end - r.oldest(), Size: r.size, Seen: r.end, Started: r.started}
}

// Put adds a flow, sets its Seq and Origin, and wakes those who wait for one.
func (r *Ring) Put(f flow.Flow) {
	if news := r.put(&f); news != nil {
		close(news) // outside the lock, because all woken readers need it
	}
}

// put adds a flow and returns the channel of those who wait for it; nil: nobody does.
func (r *Ring) put(f *flow.Flow) (news chan struct{}) {
	r.mu.Lock()
	defer r.mu.Unlock()
	slot := r.end % r.size
	if r.chunks[slot/chunkFlows] == nil {
		r.chunks[slot/chunkFlows] = new([chunkFlows]flow.Flow)
	}
	at := r.at(r.end)
	if r.end >= r.size {
		r.gone += events(at)
	}
	*at = *f
	r.end++
	at.Seq, at.Origin = r.end, r.origin
	r.told += events(at)
	news, r.news = r.news, nil
	return news
}

// at returns the place of a flow. r.mu is held.
func (r *Ring) at(number uint64) *flow.Flow {
	slot := number % r.size
	return &r.chunks[slot/chunkFlows][slot%chunkFlows]
}

// oldest returns the number of the oldest flow in the ring. r.mu is held.
func (r *Ring) oldest() uint64 { return r.end - min(r.end, r.size) }

// after returns a channel that is closed once the flow with a number is there; nil: it is.
func (r *Ring) after(number uint64) <-chan struct{} {
	r.mu.Lock()
	defer r.mu.Unlock()
	if number < r.end {
		return nil
	}
	if r.news == nil {
		r.news = make(chan struct{})
	}
	return r.news
}

// events returns the number of events in a flow: one, or for type Lost the number of lost
// events.
func events(f *flow.Flow) uint64 { return max(1, f.Lost) }
