package why

import (
	"net/netip"
	"slices"

	"github.com/cilium/statedb"

	"github.com/weirnet/weir/pkg/datapath/link"
	"github.com/weirnet/weir/pkg/egress"
	"github.com/weirnet/weir/pkg/egress/plan"
	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/policy/target"
	policytypes "github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/policy/whytext"
)

// gatewayRouter is the Router of pkg/egress/router.
type gatewayRouter interface {
	ExitOf(pod, destination netip.Addr) (exit *plan.Exit, gateway string)
	Status() egress.Status
}

func (x Explainer) newGatewayPlan() *plan.Plan {
	_, policies := x.Policies.Policies()
	rows := x.Pods.Tables
	return plan.New(policies, statedb.Collect(rows.Nodes.All(rows.DB.ReadTxn())))
}

// withGateway adds the way of an allowed connection through an egress gateway.
func (x Explainer) withGateway(a target.Answer) target.Answer {
	if x.Gateways == nil || a.Explanation.Verdict != policytypes.Allow {
		return a
	}

	if a.From.Endpoint != 0 && a.To.Identity == identity.ReservedHost { // also an address that the Node object lacks
		return a
	}

	var exit *plan.Exit
	var gateway string
	switch from := a.From; {
	case from.Endpoint != 0:
		exit, gateway = x.Gateways.ExitOf(from.Addr, a.To.Addr)
	case from.JudgedOn != "" && identity.IsPod(from.Identity) && a.To.Labels.HasWorld():
		exit = x.gatewayPlan().Lookup(plan.Pod{Key: from.Name, Labels: from.Labels, Node: from.JudgedOn}, a.To.Addr)
	}
	if exit == nil {
		return a
	}

	a.Gateway = exit.Path(a.To.Addr, gateway)
	if a.From.Endpoint != 0 {
		states := x.Gateways.Status().Exits
		if i := slices.IndexFunc(states, func(s egress.ExitStatus) bool { return s.ID == exit.ID() }); i >= 0 && a.Gateway.Problem == "" {
			a.Gateway.Problem = states[i].Problem
		}
	}
	if a.Gateway.Problem != "" && a.Doubt == "" {
		a.Doubt = whytext.GatewayDrops
	}

	switch {
	case a.Gateway.Problem != "" || a.Gateway.Gateway == x.Pods.Node || a.Way != "":
	case a.Gateway.Source == egress.EndsAtGateway:
		return x.withHostPolicyOfGateway(a)
	case x.isOnLink(a.To.Addr):
		a.Way = whytext.MayEndAtGateway
	}
	return a
}

// isOnLink reports whether an address lies in a network of this node, as the virtual addresses of nodes usually do.
func (x Explainer) isOnLink(to netip.Addr) bool {
	own, err := x.ownAddresses()
	return err != nil || slices.ContainsFunc(own, func(a link.Address) bool { return a.Network.Contains(to) })
}

// withHostPolicyOfGateway judges a connection to an address that only the gateway takes for a node's.
func (x Explainer) withHostPolicyOfGateway(a target.Answer) target.Answer {
	if !x.Host.Mode.On() {
		return a
	}
	a.To.JudgedOn = a.Gateway.Gateway
	if x.SourceStates == nil {
		return a
	}

	asNode := a.To
	asNode.Identity = identity.ReservedRemoteNode
	asNode = x.predictor().withPolicy(asNode)
	asNode.Identity = a.To.Identity // for the pod's egress policy
	a.To = asNode

	a.Explanation = x.answer(a.From, a.To, a.Explanation.Question).Explanation
	return x.revised(a)
}
