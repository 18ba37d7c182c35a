package folder

import (
	"maps"
	"net/netip"
	"slices"

	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/policy/types"
)

// Host is a node or the API server, with its addresses.
type Host struct {
	Name   string // of a Node; kube-apiserver
	Local  bool   // this node
	Addrs  []netip.Addr
	Labels labels.LabelArray // reserved ones, as the agent gives them
	// Subject holds the labels for host policies. The API server has those of the first node that it runs on.
	Subject labels.LabelArray
}

// Hosts returns the nodes, sorted by name, and the API server. An address that both have
// belongs to the API server, except an address of this node, which stays with this node. The
// addresses of the API server that no node has are a host of their own, with a world label.
func (s *Snapshot) Hosts() []Host {
	var out []Host
	server := Host{Name: labels.NameKubeAPIServer, Labels: labels.NewLabelArray(labels.Reserved(labels.NameKubeAPIServer), labels.Reserved(labels.NameRemoteNode))}
	outside := Host{Name: server.Name, Labels: labels.NewLabelArray(labels.Reserved(labels.NameKubeAPIServer), labels.Reserved(labels.NameWorld))}
	nodes, local := s.APIServerNodes(), false
	for _, a := range s.APIServer {
		switch n := s.Nodes[nodes[a]]; {
		case n == nil:
			outside.Addrs = append(outside.Addrs, a)
		case n.Local:
			local = true
		default:
			server.Addrs = append(server.Addrs, a)
		}
	}
	given := map[netip.Addr]bool{} // two Nodes may have one tunnel address
	for _, name := range slices.Sorted(maps.Keys(s.Nodes)) {
		n := s.Nodes[name]
		h := Host{Name: name, Local: n.Local, Labels: identity.HostLabels(local), Addrs: n.Addresses, Subject: types.NodeLabels(n.Labels)}
		if !n.Local {
			h.Labels = labels.NewLabelArray(labels.Reserved(labels.NameRemoteNode))
			h.Addrs = slices.DeleteFunc(slices.Clone(n.Addresses), func(a netip.Addr) bool { return slices.Contains(server.Addrs, a) })
			if len(h.Addrs) < len(n.Addresses) && server.Subject == nil {
				server.Subject = h.Subject
			}
		}
		for _, a := range n.Tunnels {
			switch owner := nodes[a]; {
			case owner == name && !n.Local:
				server.Addrs = append(server.Addrs, a)
			case owner == name, owner == "" && !given[a]:
				h.Addrs, given[a] = append(slices.Clip(h.Addrs), a), true
			}
		}
		out = append(out, h)
	}
	if len(server.Addrs) > 0 {
		out = append(out, server)
		outside.Name += "-outside"
	}
	if len(outside.Addrs) > 0 {
		out = append(out, outside)
	}
	return out
}

// APIServerNodes returns the name of the node for each address of the API server that a Node has.
// These include the tunnel addresses of such a node.
func (s *Snapshot) APIServerNodes() map[netip.Addr]string {
	out := map[netip.Addr]string{}
	for _, name := range slices.Sorted(maps.Keys(s.Nodes)) {
		n := s.Nodes[name]
		for _, a := range n.Addresses {
			if slices.Contains(s.APIServer, a) {
				out[a] = name
				for _, tunnel := range n.Tunnels {
					out[tunnel] = name
				}
			}
		}
	}
	return out
}
