package relay

import (
	"context"

	"connectrpc.com/connect"

	"github.com/weirnet/weir/api/hubble/flow"
	"github.com/weirnet/weir/api/hubble/observer"
	"github.com/weirnet/weir/pkg/flow/transport"
	"github.com/weirnet/weir/pkg/flow/wire"
)

// GetAgentEvents merges the agents' events as GetFlows merges flows. The API has no notice
// about a node, so that is an unknown event of the type "node".
func (r *Relay) GetAgentEvents(ctx context.Context, q *observerpb.GetAgentEventsRequest, out *connect.ServerStream[observerpb.GetAgentEventsResponse]) error {
	span := &observerpb.GetFlowsRequest{Number: q.Number, First: q.First, Follow: q.Follow, Since: q.Since, Until: q.Until}
	return r.merge(ctx, span, readAgentEvents, func() error { return transport.Subscribed(out) }, func(i item) error {
		if s := i.GetNodeStatus(); s != nil {
			i.agent = &flowpb.AgentEvent{Notification: &flowpb.AgentEvent_Unknown{Unknown: &flowpb.AgentEventUnknown{Type: "node", Notification: wire.NodeNotice(s)}}}
		}
		return out.Send(&observerpb.GetAgentEventsResponse{AgentEvent: i.agent, NodeName: i.NodeName, Time: i.Time})
	})
}

func readAgentEvents(ctx context.Context, n *node, q *observerpb.GetFlowsRequest, subscribed func(), emit func(item)) error {
	request := &observerpb.GetAgentEventsRequest{Number: q.Number, First: q.First, Follow: q.Follow, Since: q.Since, Until: q.Until}
	return n.EachAgentEvent(ctx, request, subscribed, func(r *observerpb.GetAgentEventsResponse) error {
		emit(item{response: &response{NodeName: r.NodeName, Time: r.Time}, agent: r.AgentEvent})
		return nil
	})
}
