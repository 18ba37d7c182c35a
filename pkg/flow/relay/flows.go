package relay

import (
	"cmp"
	"context"
	"math"
	"slices"

	"connectrpc.com/connect"

	"github.com/weirnet/weir/api/flow/v1"
	"github.com/weirnet/weir/api/hubble/observer"
	"github.com/weirnet/weir/pkg/flow/transport"
	"github.com/weirnet/weir/pkg/flow/wire"
)

// maxLast is the largest number of last flows that the relay keeps in memory to count them.
const maxLast = 20_000

// GetFlows merges the streams of all nodes. A number of last flows applies to each node if
// the request follows or the number is above maxLast; otherwise to the whole stream.
func (r *Relay) GetFlows(ctx context.Context, q *observerpb.GetFlowsRequest, out *connect.ServerStream[response]) error {
	q.Weir = cmp.Or(q.Weir, &flowv1.StreamOptions{})
	q.Weir.Relayed = true
	if _, err := wire.Select(q); err != nil {
		return connect.NewError(connect.CodeInvalidArgument, err)
	}
	return r.merge(ctx, q, readFlows, func() error { return transport.Subscribed(out) }, func(i item) error { return out.Send(i.response) })
}

func readFlows(ctx context.Context, n *node, q *observerpb.GetFlowsRequest, subscribed func(), emit func(item)) error {
	return n.EachFlow(ctx, q, subscribed, func(r *response) error { emit(item{response: r}); return nil })
}

// merge reads all nodes, calls subscribed once each has accepted or failed, and sends their items by time.
func (r *Relay) merge(ctx context.Context, q *observerpb.GetFlowsRequest, read reader, subscribed func() error, send func(item) error) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	m := &merger{relay: r, request: q, reader: read, wake: make(chan struct{}, 1)}
	if m.join(ctx, false); len(m.feeds) == 0 {
		return noNodes()
	}
	for _, f := range m.feeds {
		<-f.tried
	}
	if err := subscribed(); err != nil {
		return err
	}
	var err error
	switch {
	case q.First && q.Number > 0:
		err = sendFirst(ctx, m, q.Number, send)
	case !q.Follow && q.Number > 0 && q.Number <= maxLast:
		err = sendLast(ctx, m, q.Number, send)
	default:
		err = sendFirst(ctx, m, math.MaxUint64, send)
	}
	return cmp.Or(err, ctx.Err())
}

// sendFirst sends responses until n of them were flows.
func sendFirst(ctx context.Context, m *merger, n uint64, send func(item) error) error {
	for n > 0 {
		r := m.next(ctx)
		if r.response == nil {
			break
		}
		if r.counts() {
			n--
		}
		if err := send(r); err != nil {
			return err
		}
	}
	return nil
}

// sendLast sends the last n flows with the losses among them, and all notices about nodes.
func sendLast(ctx context.Context, m *merger, n uint64, send func(item) error) error {
	var notices, held []item
	var flows uint64
	for r := m.next(ctx); r.response != nil; r = m.next(ctx) {
		if r.GetNodeStatus() != nil {
			notices = append(notices, r)
			continue
		}
		if held = append(held, r); r.counts() {
			flows++
		}
		if flows > n {
			held, flows = held[slices.IndexFunc(held, item.counts)+1:], n
		}
	}
	for _, r := range append(notices, held...) {
		if err := send(r); err != nil {
			return err
		}
	}
	return nil
}
