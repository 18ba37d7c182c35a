package relay

import (
	"cmp"
	"context"
	"fmt"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/weirnet/weir/api/flow/v1"
	"github.com/weirnet/weir/api/hubble/observer"
	"github.com/weirnet/weir/api/hubble/relay"
	"github.com/weirnet/weir/pkg/flow/wire"
	"github.com/weirnet/weir/pkg/util/wait"
)

// feed reads the flows of one node for one request.
type feed struct {
	*node
	reader  reader
	timeout time.Duration
	queue   chan item     // closed at the end
	tried   chan struct{} // closed when the first call was accepted or has failed
	wake    chan<- struct{}

	// Only the merger uses these.
	head  item      // taken from the queue, but not sent yet
	taken time.Time // when the last head was sent
}

// peek fills the head if it can. It returns false if the feed has ended.
func (f *feed) peek() bool {
	open := true
	if f.head.response == nil {
		select {
		case f.head, open = <-f.queue:
		default:
		}
	}
	return open
}

// run fills the queue. If the request follows, it calls a failed node again and asks for the
// flows after the last one that it got: by position, because flows are not strictly in the order
// of their times. Agent events, and the flows of former versions, have only times.
func (f *feed) run(ctx context.Context, q *observerpb.GetFlowsRequest, late bool) {
	defer f.signal()
	defer close(f.queue)
	tried := sync.OnceFunc(func() { close(f.tried) })
	q = proto.CloneOf(q)
	var last time.Time // of the newest flow
	var position *flowv1.Position
	begun, failed := time.Now(), false
	subscribed := func() {
		if tried(); failed || late {
			f.tell(ctx, relaypb.NodeState_NODE_CONNECTED, "earlier flows that its buffer does not hold are missing")
		}
		failed = false
	}
	for ; ; wait.Sleep(ctx, retry) {
		err := f.read(ctx, q, subscribed, func(i item) {
			i.order, i.arrived = i.Time.AsTime(), time.Now()
			last, position, i.Position = later(last, i.order), cmp.Or(i.Position, position), nil
			f.put(ctx, i)
		})
		switch {
		case err == nil:
		case f.life.Err() != nil:
			f.tell(ctx, relaypb.NodeState_NODE_GONE, "it has left the cluster or has a new address")
		case !failed:
			f.tell(ctx, relaypb.NodeState_NODE_UNAVAILABLE, err.Error())
		}
		if tried(); err == nil || ctx.Err() != nil || f.life.Err() != nil || !follows(q) {
			return
		}
		failed, q.Number = true, 0
		switch {
		case position != nil:
			q.Weir.Resume = position
		case !last.IsZero():
			q.Since = timestamppb.New(last.Add(time.Nanosecond))
		default:
			q.Since = cmp.Or(q.Since, timestamppb.New(begun))
		}
	}
}

// read makes one call. The timeout applies to its start, and to each response of a history.
func (f *feed) read(ctx context.Context, q *observerpb.GetFlowsRequest, subscribed func(), emit func(item)) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	defer context.AfterFunc(f.life, func() { cancel(nil) })()
	silence := time.AfterFunc(f.timeout, func() { cancel(fmt.Errorf("%s did not answer within %s", f.Address, f.timeout)) })
	defer silence.Stop()
	heard := func(handle func()) {
		silence.Stop() // a slow client is not the node's fault
		if handle(); !q.Follow {
			silence.Reset(f.timeout)
		}
	}
	err := f.reader(ctx, f.node, q, func() { heard(subscribed) }, func(i item) { heard(func() { emit(i) }) })
	if err != nil {
		return cmp.Or(context.Cause(ctx), err)
	}
	return nil
}

func (f *feed) tell(ctx context.Context, state relaypb.NodeState, text string) {
	status := &relaypb.NodeStatusEvent{StateChange: state, NodeNames: []string{f.name}, Message: wire.Printable(text)}
	f.put(ctx, item{response: &response{NodeName: f.name, Time: timestamppb.Now(), ResponseTypes: &observerpb.GetFlowsResponse_NodeStatus{NodeStatus: status}}})
}

func (f *feed) put(ctx context.Context, i item) {
	select {
	case f.queue <- i:
		f.signal()
	case <-ctx.Done():
	}
}

func (f *feed) signal() {
	wait.Signal(f.wake)
}
