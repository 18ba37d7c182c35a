package parser

import (
	"github.com/weirnet/weir/pkg/endpointmanager"
	"github.com/weirnet/weir/pkg/flow"
	policytypes "github.com/weirnet/weir/pkg/policy/types"
)

// EndpointChange returns the agent event for a change of an endpoint, or nil. A build for a
// new policy has none, because one policy can cause thousands of them.
func EndpointChange(ev endpointmanager.Event) *flow.Agent {
	var kind flow.AgentKind
	row, failure := ev.New, ""
	switch {
	case ev.Kind == endpointmanager.EventCreated:
		kind = flow.EndpointCreated
	case ev.Kind == endpointmanager.EventDeleted:
		kind = flow.EndpointDeleted
	case row.Failures != ev.Old.Failures:
		kind, failure = flow.EndpointFailed, row.Reason
	case row.Built() && (!ev.Old.Built() || row.LabelsInForce != ev.Old.LabelsInForce):
		kind = flow.EndpointBuilt
	default:
		return nil
	}
	return &flow.Agent{Kind: kind, Error: failure, Endpoint: &flow.End{Identity: row.Identity, Labels: row.Labels, Pod: row.Pod.String(), Endpoint: row.ID}}
}

// PolicyChange returns the agent event for an object whose policies were replaced. One of
// the two lists may be empty.
func PolicyChange(old, now []*policytypes.Policy, revision uint64) *flow.Agent {
	out := &flow.Agent{Kind: flow.PolicyUpdated, Revision: revision}
	if len(now) == 0 {
		out.Kind, now = flow.PolicyDeleted, old
	}
	for _, p := range now {
		out.Policy = p.Resource
		out.Rules += len(p.Rules)
	}
	return out
}
