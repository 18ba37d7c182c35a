package bothends

import (
	"context"
	"fmt"
	"slices"

	"github.com/weirnet/weir/api/v1/gen"
	"github.com/weirnet/weir/pkg/api/client"
	gateway "github.com/weirnet/weir/pkg/egress"
	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/policy/whytext"
)

// askGateways adds what only the egress gateway of a connection knows: whether it drops the packets, and whether
// the destination is an address that its Node object lacks, such as a virtual one. Then it judges the ingress.
func (c Cluster) askGateways(ctx context.Context, connections []*connection) {
	type state struct {
		exits []gen.EgressGateway
		err   error
	}
	states := map[string]state{}

	for _, e := range connections {
		node := e.Gateway.Gateway
		if !slices.Contains(c.Nodes, node) || e.Gateway.Problem != "" {
			continue
		}

		s, asked := states[node]
		if !asked {
			s.exits, s.err = c.exitsOf(ctx, node)
		}
		endsThere := false
		if s.err == nil && e.Via == "" {
			endsThere, s.err = c.hasAddress(ctx, node, e.To.Address)
		}
		states[node] = s

		if s.err != nil { // packets also pass a gateway without an agent, so the verdict stays
			e.answer.Remarks = append(e.answer.Remarks, fmt.Sprintf("the gateway %s has not said whether it carries it: %v", node, s.err))
			continue
		}

		e.answer.MayEndAtGateway = false
		if endsThere {
			e.Gateway.Source = gateway.EndsAtGateway
			e.To.JudgedOn = node
		} else {
			e.adoptProblem(s.exits)
		}
	}
}

// adoptProblem takes the exits as the connection's gateway sees them.
func (e *connection) adoptProblem(exits []gen.EgressGateway) {
	i := slices.IndexFunc(exits, func(exit gen.EgressGateway) bool {
		return exit.Policy == e.Gateway.Policy && slices.Contains(exit.Candidates, e.Gateway.Gateway) && exit.Problem != ""
	})
	if i < 0 {
		return
	}

	e.Gateway.Problem = fmt.Sprintf("the gateway %s says: %s", e.Gateway.Gateway, exits[i].Problem)
	if e.Doubt == "" {
		e.Doubt = whytext.GatewayDrops
		e.answer.Remarks = append(e.answer.Remarks, e.Doubt)
	}
}

func (c Cluster) exitsOf(ctx context.Context, node string) ([]gen.EgressGateway, error) {
	agent, err := c.Agent(node)
	if err != nil {
		return nil, err
	}
	list, err := agent.Egress(ctx)
	return list.Gateways, err
}

func (c Cluster) hasAddress(ctx context.Context, node, address string) (bool, error) {
	agent, err := c.Agent(node)
	if err != nil {
		return false, err
	}
	e, err := agent.Why(ctx, address, address, "1", "", client.Request{}) // only to learn its identity there
	return identity.NumericIdentity(e.From.Identity) == identity.ReservedHost, err
}
