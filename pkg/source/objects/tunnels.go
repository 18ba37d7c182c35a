package objects

import (
	"net/netip"
	"slices"

	"github.com/weirnet/weir/pkg/source"
	"github.com/weirnet/weir/pkg/workload"
)

// TunnelAnnotations hold the addresses from which a node with Calico reaches the pods of other nodes.
var TunnelAnnotations = []string{
	"projectcalico.org/IPv4IPIPTunnelAddr",
	"projectcalico.org/IPv4VXLANTunnelAddr",
	"projectcalico.org/IPv6VXLANTunnelAddr",
	"projectcalico.org/IPv4WireguardInterfaceAddr",
	"projectcalico.org/IPv6WireguardInterfaceAddr",
}

// tunnelAddresses returns the annotated addresses that the node does not list already. It skips
// other values, because another product's annotation must not make the Node unreadable.
func tunnelAddresses(annotations map[string]string, listed []netip.Addr) (out []netip.Addr) {
	for _, key := range TunnelAnnotations {
		a, err := netip.ParseAddr(annotations[key])
		a = a.Unmap()
		if err == nil && a.Zone() == "" && !slices.Contains(listed, a) && !slices.Contains(out, a) {
			out = append(out, a)
		}
	}
	return out
}

// CheckTunnels removes the tunnel addresses that a Node lists, or that a Pod or Service has. One that
// two Nodes annotate stays with both, so that neither can take it from the other.
func CheckTunnels(n *workload.Node, at Place, c Claims) (*workload.Node, []source.Problem) {
	own, problems := ownAddresses(n.Tunnels, at, "metadata.annotations", "node's tunnel", "Node "+n.Name, func(a netip.Addr) string {
		switch {
		case c.NodeAt(a) != "":
			return "is an address of node " + c.NodeAt(a)
		case c.PodAt(a) != "":
			return "is an address of Pod " + c.PodAt(a)
		case c.ServiceAt(a) != "":
			return "is an address of Service " + c.ServiceAt(a)
		}
		return workload.NoHostAddress(a)
	})
	if len(problems) > 0 {
		n = new(*n)
		n.Tunnels = own
	}
	return n, problems
}
