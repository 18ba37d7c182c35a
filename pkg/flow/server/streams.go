package server

import (
	"context"
	"math"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/weirnet/weir/api/hubble/observer"
	"github.com/weirnet/weir/pkg/flow"
	"github.com/weirnet/weir/pkg/flow/ring"
	"github.com/weirnet/weir/pkg/flow/transport"
	"github.com/weirnet/weir/pkg/flow/wire"
)

// window is the part of a request that selects by number and time.
type window interface {
	GetNumber() uint64
	GetFirst() bool
	GetFollow() bool
	GetSince() *timestamppb.Timestamp
	GetUntil() *timestamppb.Timestamp
}

func query(w window, wanted func(*flow.Flow) bool) ring.Query {
	q := ring.Query{Wanted: wanted, Follow: w.GetFollow(), Last: int(min(w.GetNumber(), math.MaxInt))}
	if w.GetFirst() {
		q.First, q.Last = q.Last, 0
	}
	if t := w.GetSince(); t != nil {
		q.Since = t.AsTime()
	}
	if t := w.GetUntil(); t != nil {
		q.Until = t.AsTime()
	}
	return q
}

// GetFlows streams flows. The number of the request counts messages, and a flow may make two.
func (s *Server) GetFlows(ctx context.Context, r *observerpb.GetFlowsRequest, out *connect.ServerStream[observerpb.GetFlowsResponse]) error {
	selected, err := wire.Select(r)
	if err != nil {
		return connect.NewError(connect.CodeInvalidArgument, err)
	}
	q := query(r, func(f *flow.Flow) bool { return len(selected.Parts(f)) > 0 })
	h := s.Flows.Status()
	if at := r.Weir.GetResume(); at != nil && q.Follow {
		if q.From, q.Last = 1, 0; at.Run == h.Origin.Run {
			q.From = max(1, at.Next)
		}
	}
	cursor := s.Flows.Open(q)
	if err := transport.Subscribed(out); err != nil {
		return err
	}
	l := limiter{first: q.First, history: h.Seen, send: func(f *flow.Flow) error { return out.Send(selected.Response(*f)) }}
	if uint64(q.Last) < 2*h.Held {
		l.last = q.Last
	}
	return cursor.Each(ctx, func(f *flow.Flow) error {
		for _, part := range selected.Parts(f) {
			if err := l.add(part); err != nil {
				return err
			}
		}
		return nil
	}, l.flush)
}

// limiter passes on only the first messages of a stream, or only the last ones of its
// history. Notices of losses always pass.
type limiter struct {
	first, last int    // 0: no limit
	history     uint64 // Seq of the newest flow at the time of the request
	send        func(*flow.Flow) error

	counted int
	held    []flow.Flow // of the history, until its end is read
}

func (l *limiter) add(f *flow.Flow) error {
	if f.Seq > l.history {
		if err := l.flush(); err != nil {
			return err
		}
	}
	if f.Type != flow.Lost {
		if l.counted++; l.first > 0 && l.counted > l.first {
			return nil
		}
	}
	if l.last > 0 {
		l.held = append(l.held, *f)
		return nil
	}
	return l.send(f)
}

// flush ends the history.
func (l *limiter) flush() error {
	held, surplus := l.held, l.counted-l.last
	l.held, l.last = nil, 0
	for i := range held {
		if surplus > 0 && held[i].Type != flow.Lost {
			surplus--
		} else if err := l.send(&held[i]); err != nil {
			return err
		}
	}
	return nil
}

// GetAgentEvents streams the changes of policies and endpoints.
func (s *Server) GetAgentEvents(ctx context.Context, r *observerpb.GetAgentEventsRequest, out *connect.ServerStream[observerpb.GetAgentEventsResponse]) error {
	cursor := s.Flows.Open(query(r, func(f *flow.Flow) bool { return f.Agent != nil || f.Loss == flow.LossReader }))
	if err := transport.Subscribed(out); err != nil {
		return err
	}
	return cursor.Each(ctx, func(f *flow.Flow) error {
		return out.Send(&observerpb.GetAgentEventsResponse{AgentEvent: wire.AgentEvent(f), NodeName: f.Origin.String(), Time: timestamppb.New(f.Time)})
	}, nil)
}
