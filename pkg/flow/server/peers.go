package server

import (
	"cmp"
	"context"
	"net/netip"
	"slices"
	"strconv"

	"connectrpc.com/connect"

	"github.com/weirnet/weir/api/hubble/peer"
	"github.com/weirnet/weir/pkg/flow"
	"github.com/weirnet/weir/pkg/flow/transport"
	"github.com/weirnet/weir/pkg/source/objects"
	"github.com/weirnet/weir/pkg/workload"
)

// Notify streams all nodes, and then their changes.
func (s *Server) Notify(ctx context.Context, _ *peerpb.NotifyRequest, out *connect.ServerStream[peerpb.ChangeNotification]) error {
	var told map[string]*peerpb.ChangeNotification
	for {
		nodes, changed := s.Agent.Nodes()
		now := s.peers(nodes)
		if told == nil {
			out.ResponseHeader().Set(transport.PeersHeader, strconv.Itoa(len(now)))
		}
		for _, c := range changes(told, now) {
			if err := out.Send(c); err != nil {
				return err
			}
		}
		told = now
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-changed:
		}
	}
}

// changes returns the peers that differ, sorted by name, and sets their Type.
func changes(before, now map[string]*peerpb.ChangeNotification) (out []*peerpb.ChangeNotification) {
	for name, p := range before {
		if now[name] == nil {
			p.Type, out = peerpb.ChangeNotificationType_PEER_DELETED, append(out, p)
		}
	}
	for name, p := range now {
		if old := before[name]; old == nil {
			p.Type, out = peerpb.ChangeNotificationType_PEER_ADDED, append(out, p)
		} else if old.Address != p.Address {
			p.Type, out = peerpb.ChangeNotificationType_PEER_UPDATED, append(out, p)
		}
	}
	slices.SortFunc(out, func(a, b *peerpb.ChangeNotification) int { return cmp.Compare(a.Name, b.Name) })
	return out
}

// peers returns the nodes by cluster/node. This node is always among them. Another node has
// no address if its Node object has none, or if TCP is not served.
func (s *Server) peers(nodes []*workload.Node) map[string]*peerpb.ChangeNotification {
	self := s.Flows.Status().Origin
	out := map[string]*peerpb.ChangeNotification{self.String(): {Name: self.String(), Address: "unix://" + s.Socket}}
	for _, n := range nodes {
		if n.APIServer || objects.ServerlessKind(n.Labels) != "" {
			continue
		}
		p := &peerpb.ChangeNotification{Name: (&flow.Origin{Cluster: self.Cluster, Node: n.Name}).String()}
		if s.Addr.IsValid() && len(n.Addresses) > 0 {
			sameFamily := func(a netip.Addr) bool { return s.Addr.Addr().IsUnspecified() || a.Is4() == s.Addr.Addr().Is4() }
			addr := n.Addresses[max(0, slices.IndexFunc(n.Addresses, sameFamily))]
			p.Address, p.Tls = netip.AddrPortFrom(addr, s.Addr.Port()).String(), &peerpb.TLS{ServerName: transport.AgentName}
		}
		if p.Address != "" || out[p.Name] == nil {
			out[p.Name] = p
		}
	}
	return out
}
