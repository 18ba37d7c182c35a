package bothends

import (
	"context"
	"slices"

	gateway "github.com/weirnet/weir/internal/egress"
	"github.com/weirnet/weir/pkg/identity"
)

// askGateways finds the connections that end at their egress gateway, and leaves their ingress to it.
// Only that node knows the addresses that its Node object lacks, such as a virtual one.
func (c Cluster) askGateways(ctx context.Context, connections []*connection) {
	lost := map[string]bool{}
	for _, e := range connections {
		node := e.Gateway.Gateway
		if lost[node] || !slices.Contains(c.Nodes, node) || e.Gateway.Problem != "" || e.Via != "" {
			continue
		}

		has, err := c.hasAddress(ctx, node, e.To.Address)
		if err != nil { // the answer keeps its reservation
			lost[node] = true
			continue
		}
		e.answer.MayEndAtGateway = false

		if has {
			e.Gateway.Source = gateway.EndsAtGateway
			e.To.JudgedOn = node
		}
	}
}

func (c Cluster) hasAddress(ctx context.Context, node, address string) (bool, error) {
	agent, err := c.Agent(node)
	if err != nil {
		return false, err
	}
	e, err := agent.Why(ctx, address, address, "1", "") // only to learn its identity there
	return identity.NumericIdentity(e.From.Identity) == identity.ReservedHost, err
}
