package relay

import (
	"context"
	"slices"
	"time"

	"github.com/weirnet/weir/api/hubble/flow"
	"github.com/weirnet/weir/api/hubble/observer"
	"github.com/weirnet/weir/pkg/flow/wire"
)

const (
	// window is how long a followed flow waits for earlier flows of a quiet node.
	window = 100 * time.Millisecond
	// depth is the number of responses that are read ahead from each node.
	depth = 100
)

type response = observerpb.GetFlowsResponse

// item is a response in the queue of a feed.
type item struct {
	*response
	agent   *flowpb.AgentEvent // if it is set, the response has only node and time
	order   time.Time          // zero for a notice about the node, which waits for no other node
	arrived time.Time
}

// counts reports whether the item counts for the number of a request.
func (i item) counts() bool {
	return wire.Counts(i.response) || i.agent != nil && i.agent.GetUnknown() == nil
}

// reader makes one streaming call to a node.
type reader func(ctx context.Context, n *node, q *observerpb.GetFlowsRequest, subscribed func(), emit func(item)) error

// merger merges the feeds of one request by time. It keeps the order within each feed.
type merger struct {
	relay   *Relay
	request *observerpb.GetFlowsRequest
	reader  reader
	feeds   []*feed
	wake    chan struct{}   // some queue has changed
	added   <-chan struct{} // the relay has a new node; nil: new nodes do not join
}

// join starts a feed for each node that has none. late says that the stream is running.
func (m *merger) join(ctx context.Context, late bool) {
	nodes, added := m.relay.list()
	if m.added = nil; follows(m.request) {
		m.added = added
	} else if late {
		return
	}
	for _, n := range nodes {
		if !slices.ContainsFunc(m.feeds, func(f *feed) bool { return f.node == n }) {
			f := &feed{node: n, reader: m.reader, timeout: m.relay.patience(ctx), queue: make(chan item, depth), tried: make(chan struct{}), wake: m.wake, taken: time.Now()}
			m.feeds = append(m.feeds, f)
			go f.run(ctx, m.request, late)
		}
	}
}

// follows reports whether a request still waits for new flows.
func follows(q *observerpb.GetFlowsRequest) bool {
	return q.Follow && (q.Until == nil || time.Now().Before(q.Until.AsTime()))
}

// next returns the next item, or an empty one if all feeds or ctx have ended.
func (m *merger) next(ctx context.Context) item {
	for ctx.Err() == nil {
		select {
		case <-m.added:
			m.join(ctx, true)
		default:
		}
		m.feeds = slices.DeleteFunc(m.feeds, func(f *feed) bool { return !f.peek() })
		if len(m.feeds) == 0 && !follows(m.request) {
			break
		}
		f, wait := m.choose(time.Now())
		if wait <= 0 {
			r := f.head
			f.head, f.taken = item{}, time.Now()
			return r
		}
		select {
		case <-ctx.Done():
		case <-m.wake:
		case <-m.added:
		case <-time.After(wait):
		}
	}
	return item{}
}

// choose returns the feed with the earliest response, and how long that response must still
// wait for the feeds that have none.
func (m *merger) choose(now time.Time) (earliest *feed, wait time.Duration) {
	const untilWoken = time.Second
	var quietSince time.Time // of all empty feeds; zero: none is empty
	full := false
	for _, f := range m.feeds {
		full = full || len(f.queue) == depth
		if f.head.response == nil {
			quietSince = later(quietSince, f.taken)
		} else if earliest == nil || f.head.order.Before(earliest.head.order) {
			earliest = f
		}
	}
	switch {
	case earliest == nil:
		return nil, untilWoken
	case quietSince.IsZero() || earliest.head.order.IsZero():
		return earliest, 0
	case !m.request.Follow: // each feed will send more, end or time out
		return earliest, untilWoken
	case full: // waiting for each flow would limit the rate
		return earliest, quietSince.Add(window).Sub(now)
	}
	return earliest, later(quietSince, earliest.head.arrived).Add(window).Sub(now)
}

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}
