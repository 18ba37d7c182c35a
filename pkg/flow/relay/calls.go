package relay

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/weirnet/weir/api/flow/v1"
	"github.com/weirnet/weir/api/hubble/observer"
	"github.com/weirnet/weir/api/hubble/relay"
	"github.com/weirnet/weir/pkg/flow/wire"
	"github.com/weirnet/weir/pkg/version"
)

// answer is the response or the error of one node.
type answer[T any] struct {
	*node
	value *T
	err   error
}

// ask calls all nodes at once and returns those that answered and those that failed, each
// sorted by name. It leaves some of the caller's time for the response.
func ask[R, T any](ctx context.Context, r *Relay, call func(*node, context.Context, *R) (*T, error), request *R) (good, failed []answer[T], err error) {
	nodes, _ := r.list()
	if len(nodes) == 0 {
		return nil, nil, noNodes()
	}
	ctx, cancel := context.WithTimeout(ctx, r.patience(ctx))
	defer cancel()
	answers := make([]answer[T], len(nodes))
	var calls sync.WaitGroup
	for i, n := range nodes {
		calls.Go(func() {
			value, err := call(n, ctx, request)
			answers[i] = answer[T]{n, value, err}
		})
	}
	calls.Wait()
	for _, a := range answers {
		if a.err == nil {
			good = append(good, a)
		} else {
			failed = append(failed, a)
		}
	}
	return good, failed, nil
}

// patience returns how long a request may wait for a node.
func (r *Relay) patience(ctx context.Context) time.Duration {
	if deadline, ok := ctx.Deadline(); ok {
		return min(r.timeout, time.Until(deadline)*3/4)
	}
	return r.timeout
}

func names[T any](answers []answer[T]) (out []string) {
	for _, a := range answers {
		out = append(out, a.name)
	}
	return out
}

// ServerStatus adds the nodes up. The uptime is the longest one, because clients divide the
// number of flows by it.
func (r *Relay) ServerStatus(ctx context.Context, q *observerpb.ServerStatusRequest) (*observerpb.ServerStatusResponse, error) {
	good, failed, err := ask(ctx, r, (*node).ServerStatus, q)
	sum := &observerpb.ServerStatusResponse{
		Version: version.String(), UnavailableNodes: names(failed),
		NumConnectedNodes: wrapperspb.UInt32(uint32(len(good))), NumUnavailableNodes: wrapperspb.UInt32(uint32(len(failed))),
	}
	for _, a := range good {
		sum.NumFlows += a.value.NumFlows
		sum.MaxFlows += a.value.MaxFlows
		sum.SeenFlows += a.value.SeenFlows
		sum.FlowsRate += a.value.FlowsRate
		sum.UptimeNs = max(sum.UptimeNs, a.value.UptimeNs)
	}
	return sum, err
}

// GetNodes lists the nodes, first the connected ones.
func (r *Relay) GetNodes(ctx context.Context, q *observerpb.GetNodesRequest) (*observerpb.GetNodesResponse, error) {
	good, failed, err := ask(ctx, r, (*node).GetNodes, q)
	out := &observerpb.GetNodesResponse{}
	for _, a := range slices.Concat(good, failed) {
		n := &observerpb.Node{State: relaypb.NodeState_NODE_UNAVAILABLE}
		if told := a.value.GetNodes(); len(told) > 0 {
			n = told[0]
		}
		n.Name, n.Address, n.Tls = a.name, a.Address, &observerpb.TLS{Enabled: a.TLS(), ServerName: a.ServerName}
		out.Nodes = append(out.Nodes, n)
	}
	return out, err
}

// GetNamespaces returns the namespaces of the nodes that answer, sorted.
func (r *Relay) GetNamespaces(ctx context.Context, q *observerpb.GetNamespacesRequest) (*observerpb.GetNamespacesResponse, error) {
	good, _, err := ask(ctx, r, (*node).GetNamespaces, q)
	var all []*observerpb.Namespace
	for _, a := range good {
		all = append(all, a.value.Namespaces...)
	}
	order := func(a, b *observerpb.Namespace) int {
		return cmp.Or(cmp.Compare(a.Cluster, b.Cluster), cmp.Compare(a.Namespace, b.Namespace))
	}
	slices.SortFunc(all, order)
	return &observerpb.GetNamespacesResponse{Namespaces: slices.CompactFunc(all, func(a, b *observerpb.Namespace) bool { return order(a, b) == 0 })}, err
}

// GetStatus returns the state of each node, first the unavailable ones.
func (r *Relay) GetStatus(ctx context.Context, q *flowv1.GetStatusRequest) (*flowv1.GetStatusResponse, error) {
	good, failed, err := ask(ctx, r, (*node).GetStatus, q)
	out := &flowv1.GetStatusResponse{}
	for _, a := range failed {
		out.Nodes = append(out.Nodes, &flowv1.NodeStatus{Name: a.name, State: "unavailable", Summary: wire.Printable(a.err.Error())})
	}
	for _, a := range good {
		out.Nodes = append(out.Nodes, a.value.Nodes...)
	}
	return out, err
}

// GetMap adds the maps of the nodes up.
func (r *Relay) GetMap(ctx context.Context, q *flowv1.GetMapRequest) (*flowv1.GetMapResponse, error) {
	if _, err := wire.Compile(q.Filters, true); err != nil {
		return nil, connect.NewError(connect.CodeInvalidArgument, err)
	}
	good, failed, err := ask(ctx, r, (*node).GetMap, q)
	edges, out := wire.Map{}, &flowv1.GetMapResponse{UnavailableNodes: names(failed)}
	for _, a := range good {
		out.OmittedFlows += a.value.OmittedFlows
		for _, e := range a.value.Edges {
			edges.Add(e)
		}
	}
	edges.Fill(out)
	return out, err
}

// Explain returns the answer of the node that has the flow.
func (r *Relay) Explain(ctx context.Context, q *flowv1.ExplainRequest) (*flowv1.ExplainResponse, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	good, failed, err := ask(ctx, r, func(n *node, ctx context.Context, q *flowv1.ExplainRequest) (*flowv1.ExplainResponse, error) {
		e, err := n.Explain(ctx, q)
		if err == nil {
			cancel() // no other node has it
		}
		return e, err
	}, q)
	if len(good) > 0 {
		return good[0].value, nil
	}
	for _, a := range failed {
		if err = a.err; connect.CodeOf(err) != connect.CodeNotFound {
			return nil, connect.NewError(connect.CodeUnavailable, fmt.Errorf("the flow may be on the node %s, which does not answer: %v", a.name, err))
		}
	}
	return nil, err
}

// ListPolicies returns each policy once, with the selected pods of all nodes.
func (r *Relay) ListPolicies(ctx context.Context, q *flowv1.ListPoliciesRequest) (*flowv1.ListPoliciesResponse, error) {
	good, failed, err := ask(ctx, r, (*node).ListPolicies, q)
	var all []*flowv1.Policy
	for _, a := range good {
		all = append(all, a.value.Policies...)
	}
	return &flowv1.ListPoliciesResponse{Policies: wire.JoinPolicies(all), UnavailableNodes: names(failed)}, err
}

// ListEndpoints returns the endpoints of all nodes.
func (r *Relay) ListEndpoints(ctx context.Context, q *flowv1.ListEndpointsRequest) (*flowv1.ListEndpointsResponse, error) {
	good, failed, err := ask(ctx, r, (*node).ListEndpoints, q)
	out := &flowv1.ListEndpointsResponse{UnavailableNodes: names(failed)}
	for _, a := range good {
		out.Endpoints = append(out.Endpoints, a.value.Endpoints...)
	}
	return out, err
}
