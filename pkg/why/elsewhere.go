package why

import (
	"cmp"
	"net/netip"
	"slices"

	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/policy/target"
	"github.com/weirnet/weir/pkg/workload"
)

// unnamedNode stands for the node of a pod whose address is in no known prefix.
const unnamedNode = "(not known)"

// judgedOn returns the other node that enforces the policy of an end; empty: none. It assumes that all nodes have
// host policy on, or none.
func (x Explainer) judgedOn(e target.End) string {
	switch {
	case e.Policy != nil || e.Identity == identity.ReservedHost:
		return ""
	case e.JudgedOn != "":
		return e.JudgedOn
	case e.Identity == identity.ReservedUnknownPeerPod:
		return x.Pods.nodeOfPeerPod(e.Addr, "")
	case e.Identity == identity.ReservedUnknownPod:
		return cmp.Or(x.otherNode(func(n *workload.Node) bool {
			return slices.ContainsFunc(n.PodCIDRs, func(p netip.Prefix) bool { return p.Contains(e.Addr) })
		}), unnamedNode)
	case x.Host.Mode.On():
		return x.otherNode(func(n *workload.Node) bool { return slices.Contains(n.Addresses, e.Addr) })
	}
	return ""
}

func (x Explainer) otherNode(matches func(*workload.Node) bool) string {
	rows := x.Pods.Tables
	for n := range rows.Nodes.All(rows.DB.ReadTxn()) {
		if !n.Local && !n.APIServer && matches(n) {
			return n.Name
		}
	}
	return ""
}
