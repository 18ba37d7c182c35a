package why

import (
	"cmp"
	"net/netip"
	"slices"

	"github.com/weirnet/weir/api/v1"
	"github.com/weirnet/weir/pkg/node"
	"github.com/weirnet/weir/pkg/policy/target"
	"github.com/weirnet/weir/pkg/workload"
	"github.com/weirnet/weir/pkg/workload/tables"
)

// NodePrefix and the name of a node are an end of a question.
const NodePrefix = "node:"

// thisNode turns the name "node" into this node, at an address of the other side's family.
func (x Explainer) thisNode(s, other Side) Side {
	if s.Many != "node" {
		return s
	}
	if outside, _ := x.Sources.OutsideAddrs(s.Many); len(outside) > 0 {
		return s
	}
	s = Side{Node: x.Pods.Node}
	addrs := x.Pods.nodeAddrs(s.Node)
	if i := slices.IndexFunc(addrs, func(a netip.Addr) bool { return a.BitLen() == other.Addr.BitLen() }); i >= 0 {
		s.Addr = addrs[i]
	}
	return s
}

// nodeAddrs returns the addresses in a Node object; none if the node is not known. This node
// needs no object.
func (k Pods) nodeAddrs(name string) []netip.Addr {
	n, _, ok := k.Tables.Nodes.Get(k.Tables.DB.ReadTxn(), tables.NodeByName.Query(name))
	switch {
	case ok && len(n.Addresses) > 0:
		return n.Addresses
	case name == k.Node && k.Own != nil:
		return slices.DeleteFunc(k.Own(), func(a netip.Addr) bool { return !a.IsGlobalUnicast() })
	}
	if n := k.peerNode(func(n *workload.Node) bool { return n.Name == name }); n != nil {
		return n.Addresses
	}
	return nil
}

// nodeNamed returns the end for a node. addr chooses one of its addresses; the zero value
// means the first.
func (x Explainer) nodeNamed(name string, addr netip.Addr) (target.End, error) {
	addrs := x.Pods.nodeAddrs(name)
	if len(addrs) == 0 {
		return target.End{}, v1.Errorf(v1.CodeNotFound, "list them with: weir node list", "no Node object %s with an address", name)
	}
	out := x.address(cmp.Or(addr, addrs[0]))
	out.Name = NodePrefix + name
	return out, nil
}

// named does the same as address, and names the other node or its pod that has the address.
func (x Explainer) named(a netip.Addr) target.End {
	out, rows := x.address(a), x.Pods.Tables
	if p := node.PodOf(rows, x.Addresses.Lookup(a)); p != nil {
		return x.asPod(out, p)
	}
	for n := range rows.Nodes.All(rows.DB.ReadTxn()) {
		if !n.Local && !n.APIServer && hasAddress(n, a) {
			out.Name = NodePrefix + n.Name
		}
	}
	return out
}

func hasAddress(n *workload.Node, a netip.Addr) bool {
	return slices.Contains(n.Addresses, a) || slices.Contains(n.Tunnels, a)
}
