package why

import (
	"cmp"
	"fmt"
	"net/netip"
	"strings"

	"github.com/weirnet/weir/api/v1"
	"github.com/weirnet/weir/pkg/endpoint/id"
	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/policy/explain"
	"github.com/weirnet/weir/pkg/policy/target"
	policytypes "github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/source/objects"
	"github.com/weirnet/weir/pkg/workload"
	"github.com/weirnet/weir/pkg/workload/tables"
)

// Pods gives access to the Pod objects of the sources. It explains pods that have no
// endpoint on this node.
type Pods struct {
	Tables *tables.Tables
	Node   string              // name of this node
	Own    func() []netip.Addr // of its devices; may be nil
}

func (k Pods) find(namespace, name string) *workload.Pod {
	p, _, _ := k.Tables.Pod(k.Tables.DB.ReadTxn(), namespace, name)
	return p
}

// here reports whether the pod runs on this node, or names no node.
func (k Pods) here(p *workload.Pod) bool { return p.Node == "" || p.Node == k.Node }

// kindWithoutAgent names the kind of a pod's node if that cannot run an agent.
func (k Pods) kindWithoutAgent(p *workload.Pod) string {
	n, _, ok := k.Tables.Nodes.Get(k.Tables.DB.ReadTxn(), tables.NodeByName.Query(p.Node))
	if !ok || k.here(p) {
		return ""
	}
	return objects.KindWithoutAgent(n.Labels)
}

// identity returns the identity of a pod that uses the network of its node.
func (k Pods) identity(p *workload.Pod) identity.NumericIdentity {
	if k.here(p) {
		return identity.ReservedHost
	}
	return identity.ReservedRemoteNode
}

// addrs returns the pod's addresses, or those of the node whose network it uses.
func (k Pods) addrs(p *workload.Pod) []netip.Addr {
	if len(p.IPs) > 0 || !p.HostNetwork {
		return p.IPs
	}
	return k.nodeAddrs(cmp.Or(p.Node, k.Node))
}

// Absent says why a pod has no endpoint on this node; empty: the pod is not known.
func (k Pods) Absent(ref id.Ref) string {
	namespace, name, ok := strings.Cut(ref.Text, "/")
	if ref.Kind != id.KindPod || !ok {
		return ""
	}
	p := k.find(namespace, name)
	switch {
	case p == nil:
		return ""
	case p.Ended():
		return "the pod has ended (phase " + p.Phase + ")"
	case p.HostNetwork:
		return explain.HostNetwork(k.identity(p))
	case !k.here(p):
		return "the pod runs on node " + p.Node
	}
	return "the pod is scheduled on this node, but the container runtime has not asked for its endpoint yet"
}

// podElsewhere finds a pod that has no endpoint on this node. addr chooses one of its
// addresses; the zero value means the first.
func (x Explainer) podElsewhere(namespace, name string, addr netip.Addr) (target.End, error) {
	p := x.findPod(namespace, name)
	if p == nil {
		return target.End{}, v1.Errorf(v1.CodeNotFound, "list them with: weir endpoint list", "no pod %s/%s on this node", namespace, name)
	}
	if p.Ended() || !p.HostNetwork && x.Pods.here(p) {
		why := x.Pods.Absent(id.Ref{Kind: id.KindPod, Text: p.Key()})
		return target.End{}, v1.Errorf(v1.CodeNotFound, "list them with: weir endpoint list", "no endpoint of pod %s on this node: %s", p.Key(), why)
	}
	var out target.End
	addrs := x.Pods.addrs(p)
	switch {
	case len(addrs) > 0:
		out = x.address(cmp.Or(addr, addrs[0]))
	case !p.HostNetwork:
		return target.End{}, v1.Errorf(v1.CodeNotReady, "ask again when its object has them (status.podIPs)", "the addresses of pod %s on node %s are not known", p.Key(), p.Node)
	}
	if p.HostNetwork && !identity.IsNode(out.Identity) { // its address is not known as an address of its node
		out.Identity = x.Pods.identity(p)
		out.Labels = x.labelsOf(out.Identity)
	}
	return x.asPod(out, p), nil
}

// asPod returns the end with the name and ports of a pod that has no endpoint on this node.
func (x Explainer) asPod(out target.End, p *workload.Pod) target.End {
	out.Name, out.Ports = p.Key(), policytypes.NamedPorts{}
	out.Reason = fmt.Sprintf("the pod runs on node %s", p.Node)
	if p.HostNetwork {
		out.Reason = explain.HostNetwork(out.Identity)
		out.IsHostPod = true
		out.Network = cmp.Or(p.Node, x.Pods.Node, "this node")
	} else if kind := x.Pods.kindWithoutAgent(p); kind != "" {
		out.Reason = fmt.Sprintf("the pod runs on the %s node %s, where no agent enforces policies", kind, p.Node)
	} else if !x.Pods.here(p) {
		out.JudgedOn = p.Node
	}
	for _, np := range p.NamedPorts {
		out.Ports[policytypes.NamedPort{Name: np.Name, Proto: np.Proto}] = np.Port
	}
	return out
}

// orNone returns an empty set for nil, because a nil End.Ports means that no pod is
// known.
func orNone(ports policytypes.NamedPorts) policytypes.NamedPorts {
	if ports == nil {
		return policytypes.NamedPorts{}
	}
	return ports
}
