package oracle

import (
	"net/netip"
	"slices"

	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/policy/types"
)

// Pod is an endpoint that policies select, on any node.
type Pod struct {
	Name       string
	Labels     labels.LabelArray // identity-relevant
	Addrs      []netip.Addr
	NamedPorts types.NamedPorts
	// Enforcement is its own mode, where it has one.
	Enforcement types.Enforcement
}

// Node is a machine of the cluster. Host-network pods are part of theirs.
type Node struct {
	Name  string
	Local bool // the node whose pods are judged
	Addrs []netip.Addr
	// Labels are its labels as a peer; nil: reserved:host of the local node,
	// reserved:remote-node of every other.
	Labels labels.LabelArray
	// Subject holds its labels for host policies; nil: they are not asked.
	Subject    labels.LabelArray
	TunnelPort uint16 // 0: none
	// EncryptionPort and the next one belong to the tunnel too; 0: none.
	EncryptionPort uint16
	// EgressPort is that of the tunnel to egress gateways; 0: none.
	EgressPort uint16
	// PeerNodes and PeerPods are the ranges of the other clusters of its mesh. Their pods are in
	// World.Pods, with the name of their cluster as a label. Their nodes are outside addresses.
	PeerNodes, PeerPods []netip.Prefix
	// DNSCache holds those of Addrs on which its DNS cache listens. Only that of the local node counts.
	DNSCache []netip.Addr
}

// World holds everything that has an address. An address that nobody has is outside the
// cluster.
type World struct {
	Pods  []Pod
	Nodes []Node
	// Outside holds extra labels for addresses outside the cluster, for example for a
	// DNS name. nil: there are none.
	Outside map[netip.Addr]labels.LabelArray
	// Unknown holds the pods that may be at the address of an unknown pod, and Forwarded the outside
	// clients that a translated address may stand for. Such a peer gets the strictest of their verdicts.
	Unknown   map[netip.Addr][]Pod
	Forwarded map[netip.Addr][]netip.Addr
	// APIServers are the endpoints of the Service default/kubernetes.
	APIServers []netip.Addr
	// Services are those for which a DNS cache may stand.
	Services []Service
}

// end is one end of a connection.
type end struct {
	addr    netip.Addr
	labels  labels.LabelArray
	pod     *Pod  // nil: not a pod
	node    *Node // nil: not a node
	local   bool  // the local node
	outside bool
	// extended holds the rules that match this destination because it stands for a Service.
	extended []*types.Rule
}

// at finds out who has an address.
func (w *World) at(a netip.Addr) end {
	a = a.Unmap()
	for i := range w.Pods {
		if slices.Contains(w.Pods[i].Addrs, a) {
			return end{addr: a, labels: w.Pods[i].Labels, pod: &w.Pods[i]}
		}
	}
	for _, n := range w.Nodes {
		if !slices.Contains(n.Addrs, a) {
			continue
		}
		e := end{addr: a, labels: n.Labels, node: &n, local: n.Local}
		if e.labels == nil {
			name := labels.NameRemoteNode
			if n.Local {
				name = labels.NameHost
			}
			e.labels = labels.NewLabelArray(labels.Reserved(name))
		}
		if w.serves(a) || n.Local && slices.ContainsFunc(n.Addrs, w.serves) {
			e.labels = e.labels.With(labels.Reserved(labels.NameKubeAPIServer))
		}
		return e
	}
	e := end{addr: a, labels: labels.NewLabelArray(labels.WorldLabel(a)), outside: true}
	if more, ok := w.Outside[a]; ok {
		e.labels = more
	}
	if w.serves(a) {
		e.labels = e.labels.With(labels.Reserved(labels.NameKubeAPIServer))
	}
	return e
}

func (w *World) serves(a netip.Addr) bool { return slices.Contains(w.APIServers, a) }
