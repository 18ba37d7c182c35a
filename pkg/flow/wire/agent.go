package wire

import (
	"cmp"
	"fmt"
	"strings"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/weirnet/weir/api/hubble/flow"
	"github.com/weirnet/weir/api/hubble/relay"
	"github.com/weirnet/weir/pkg/flow"
)

var agentTypes = map[flow.AgentKind]flowpb.AgentEventType{
	flow.AgentStarted:    flowpb.AgentEventType_AGENT_STARTED,
	flow.PolicyUpdated:   flowpb.AgentEventType_POLICY_UPDATED,
	flow.PolicyDeleted:   flowpb.AgentEventType_POLICY_DELETED,
	flow.EndpointCreated: flowpb.AgentEventType_ENDPOINT_CREATED,
	flow.EndpointDeleted: flowpb.AgentEventType_ENDPOINT_DELETED,
	flow.EndpointBuilt:   flowpb.AgentEventType_ENDPOINT_REGENERATE_SUCCESS,
	flow.EndpointFailed:  flowpb.AgentEventType_ENDPOINT_REGENERATE_FAILURE,
}

// AgentEvent converts a flow of type Change or Lost. The API has no type for the latter, so
// it becomes an unknown event.
func AgentEvent(f *flow.Flow) *flowpb.AgentEvent {
	a := f.Agent
	if a == nil {
		a = &flow.Agent{Kind: "lost", Error: fmt.Sprintf("%d events of any type were lost", f.Lost)}
	}
	m := &flowpb.AgentEvent{Type: agentTypes[a.Kind]}
	e := end(cmp.Or(a.Endpoint, &flow.End{}))
	switch a.Kind {
	case flow.AgentStarted:
		m.Notification = &flowpb.AgentEvent_AgentStart{AgentStart: &flowpb.TimeNotification{Time: timestamppb.New(f.Time)}}
	case flow.PolicyUpdated, flow.PolicyDeleted:
		m.Notification = &flowpb.AgentEvent_PolicyUpdate{PolicyUpdate: &flowpb.PolicyUpdateNotification{
			Labels: []string{"weir:policy=" + a.Policy.ID()}, Revision: a.Revision, RuleCount: int64(a.Rules)}}
	case flow.EndpointCreated, flow.EndpointDeleted:
		m.Notification = &flowpb.AgentEvent_EndpointUpdate{EndpointUpdate: &flowpb.EndpointUpdateNotification{
			Id: uint64(e.ID), Labels: e.Labels, PodName: e.PodName, Namespace: e.Namespace}}
	case flow.EndpointBuilt, flow.EndpointFailed:
		m.Notification = &flowpb.AgentEvent_EndpointRegenerate{EndpointRegenerate: &flowpb.EndpointRegenNotification{
			Id: uint64(e.ID), Labels: e.Labels, Error: Printable(a.Error)}}
	default:
		m.Notification = &flowpb.AgentEvent_Unknown{Unknown: &flowpb.AgentEventUnknown{Type: string(a.Kind), Notification: Printable(a.Error)}}
	}
	return m
}

// NodeNotice describes the change of a node for people.
func NodeNotice(s *relaypb.NodeStatusEvent) string {
	state := strings.ToLower(strings.TrimPrefix(s.StateChange.String(), "NODE_"))
	return Printable(fmt.Sprintf("node %s is %s: %s", strings.Join(s.NodeNames, ", "), state, s.Message))
}
