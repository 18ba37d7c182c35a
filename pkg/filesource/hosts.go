package filesource

import (
	"maps"
	"net/netip"
	"slices"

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
// belongs to the API server, except an address of this node, which stays with this node.
func (s *Snapshot) Hosts() []Host {
	var out []Host
	server := Host{Name: labels.NameKubeAPIServer, Labels: labels.NewLabelArray(labels.Reserved(labels.NameKubeAPIServer), labels.Reserved(labels.NameRemoteNode))}
	server.Addrs = slices.DeleteFunc(slices.Clone(s.APIServer), func(a netip.Addr) bool {
		for _, n := range s.Nodes {
			if n.Local && slices.Contains(n.Addresses, a) {
				return true
			}
		}
		return false
	})
	for _, name := range slices.Sorted(maps.Keys(s.Nodes)) {
		n := s.Nodes[name]
		h := Host{Name: name, Local: n.Local, Labels: labels.NewLabelArray(labels.Reserved(labels.NameHost)), Addrs: n.Addresses, Subject: types.NodeLabels(n.Labels)}
		if !n.Local {
			h.Labels = labels.NewLabelArray(labels.Reserved(labels.NameRemoteNode))
			h.Addrs = slices.DeleteFunc(slices.Clone(n.Addresses), func(a netip.Addr) bool { return slices.Contains(server.Addrs, a) })
			if len(h.Addrs) < len(n.Addresses) && server.Subject == nil {
				server.Subject = h.Subject
			}
		}
		out = append(out, h)
	}
	if len(server.Addrs) > 0 {
		out = append(out, server)
	}
	return out
}
