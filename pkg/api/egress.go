package api

import (
	"context"
	"maps"
	"net/netip"
	"slices"

	"github.com/weirnet/weir/api/v1/gen"
	"github.com/weirnet/weir/pkg/egress"
	"github.com/weirnet/weir/pkg/egress/plan"
)

// GetEgress returns the gateways of the egress policies, as this node sees them.
func (h *Handlers) GetEgress(context.Context, gen.GetEgressRequestObject) (gen.GetEgressResponseObject, error) {
	out := gen.GetEgress200JSONResponse{Enabled: h.src.Egress != nil, Gateways: []gen.EgressGateway{}}
	if !out.Enabled {
		return out, nil
	}

	exits, status := h.src.Egress()
	states := map[string]egress.ExitStatus{}
	for _, s := range status.Exits {
		states[s.ID] = s
	}
	for _, e := range exits {
		out.Gateways = append(out.Gateways, gatewayModel(e, states[e.ID()]))
	}

	for _, reason := range slices.Sorted(maps.Keys(status.Drops)) {
		out.Drops = append(out.Drops, gen.EgressDrops{Reason: reason, Packets: status.Drops[reason]})
	}
	return out, nil
}

func gatewayModel(e *plan.Exit, state egress.ExitStatus) gen.EgressGateway {
	out := gen.EgressGateway{
		Policy:       e.Resource.Name,
		Destinations: plainTexts(e.Policy.Destinations, netip.Prefix.String),
		Excluded:     plainTexts(e.Policy.Excluded, netip.Prefix.String),
		Failover:     string(e.Policy.Failover),
		Candidates:   e.Nodes,
		Node:         state.Gateway,
		Interface:    e.Interface,
		Addresses:    plainTexts(state.Addresses, netip.Addr.String),
		Pods:         state.Pods,
		Problem:      state.Problem,
	}
	if e.Address.IsValid() {
		out.EgressIP = e.Address.String()
	}
	if out.Problem == "" {
		out.Problem = e.Problem()
	}
	return out
}

func plainTexts[T any](in []T, text func(T) string) (out []string) {
	for _, v := range in {
		out = append(out, text(v))
	}
	return out
}
