package server

import (
	"context"
	"maps"
	"net/netip"
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/weirnet/weir/api/hubble/observer"
	"github.com/weirnet/weir/api/hubble/relay"
	"github.com/weirnet/weir/api/v1/gen"
	"github.com/weirnet/weir/pkg/endpoint"
	"github.com/weirnet/weir/pkg/flow"
	"github.com/weirnet/weir/pkg/flow/ring"
	"github.com/weirnet/weir/pkg/flow/wire"
	"github.com/weirnet/weir/pkg/policy/target"
	policytypes "github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/version"
	"github.com/weirnet/weir/pkg/why"
	"github.com/weirnet/weir/pkg/workload"
)

// Agent is the state of the agent, apart from its flows.
type Agent interface {
	Status(context.Context) gen.Status
	// Nodes returns all nodes, and a channel that is closed when they change.
	Nodes() ([]*workload.Node, <-chan struct{})
	Endpoints() []*endpoint.Row
	Stations(endpointID uint16) []gen.Station
	Policies() []*policytypes.Policy
	// EachPolicyText gives the YAML of some policies in force, and the number of its first line, or 0.
	EachPolicyText(ids []string, take func(id, text string, line int))
	Explain(why.Question) (target.Result, error)
}

// Server implements the services.
type Server struct {
	observerpb.UnimplementedObserverHandler // Weir has no debug events

	Flows  *ring.Ring
	Agent  Agent
	Socket string         // path of the unix socket
	Addr   netip.AddrPort // on TCP; invalid: none. All nodes use the same port.

	IsOpen   func(*endpoint.Row) bool // nil: ListEndpoints does not say
	Recorder recorder                 // nil: GetHistory is not served
	Denials  reviewer                 // nil: no row is judged again
}

// ServerStatus describes the history. The rate is that of the last minute.
func (s *Server) ServerStatus(ctx context.Context, _ *observerpb.ServerStatusRequest) (*observerpb.ServerStatusResponse, error) {
	h := s.Flows.Status()
	uptime := time.Since(h.Started)
	span := min(uptime, time.Minute)
	r := &observerpb.ServerStatusResponse{
		NumFlows: h.Held, MaxFlows: h.Size, SeenFlows: h.Seen, UptimeNs: uint64(uptime), Version: version.String(),
		NumConnectedNodes: wrapperspb.UInt32(1), NumUnavailableNodes: wrapperspb.UInt32(0),
	}
	stored := func(f *flow.Flow) bool { return f.Seq > 0 }
	first, err := s.Flows.Open(ring.Query{Wanted: stored, Since: time.Now().Add(-span)}).Next(ctx)
	if err == nil && first.Seq <= h.Seen {
		if now := s.Flows.Status(); now.Seen > now.Held && first.Seq <= now.Seen-now.Held+1 {
			span = time.Since(first.Time) // the history is shorter than the span
		}
		r.FlowsRate = float64(h.Seen-first.Seq+1) / max(span, time.Millisecond).Seconds()
	}
	return r, nil
}

// GetNodes returns this node.
func (s *Server) GetNodes(context.Context, *observerpb.GetNodesRequest) (*observerpb.GetNodesResponse, error) {
	h := s.Flows.Status()
	nodes, _ := s.Agent.Nodes()
	self := s.peers(nodes)[h.Origin.String()]
	return &observerpb.GetNodesResponse{Nodes: []*observerpb.Node{{
		Name: self.Name, Address: self.Address, Tls: &observerpb.TLS{Enabled: self.Tls != nil, ServerName: self.Tls.GetServerName()},
		State: relaypb.NodeState_NODE_CONNECTED, Version: version.String(),
		UptimeNs: uint64(time.Since(h.Started)), NumFlows: h.Held, MaxFlows: h.Size, SeenFlows: h.Seen,
	}}}, nil
}

// GetNamespaces returns the namespaces in the flows of the history, sorted.
func (s *Server) GetNamespaces(ctx context.Context, _ *observerpb.GetNamespacesRequest) (*observerpb.GetNamespacesResponse, error) {
	seen := map[string]bool{}
	err := s.Flows.Open(ring.Query{Wanted: (*flow.Flow).HasPeers}).Each(ctx, func(f *flow.Flow) error {
		seen[f.Source.Namespace()], seen[f.Destination.Namespace()] = true, true
		return nil
	}, nil)
	delete(seen, "")
	r := &observerpb.GetNamespacesResponse{}
	for _, name := range slices.Sorted(maps.Keys(seen)) {
		r.Namespaces = append(r.Namespaces, &observerpb.Namespace{Cluster: s.Flows.Status().Origin.Cluster, Namespace: wire.Printable(name)})
	}
	return r, err
}
