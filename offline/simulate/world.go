package simulate

import (
	"net/netip"

	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/policy/otherengine"
	"github.com/weirnet/weir/pkg/policy/target"
	"github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/service/standin"
)

// World is what a Cluster is made from.
type World struct {
	Pods     []Pod
	Hosts    []Host
	HostPods []HostPod
	Ended    []string // names of pods that have run to their end
	Policies []*types.Policy
	Mode     types.Mode
	Catalog  target.Catalog // Services and Ingresses
	Stated   []netip.Addr   // addresses of pods and nodes that are not made up
	Partial  bool           // the real cluster has further pods; those whose names end in ~ stand for some of them
	// APIServers holds the node of each address of the API server that belongs to one.
	APIServers map[netip.Addr]string
	Workloads  []Workload
	Engine     otherengine.Engine // another plugin that enforces some policies too, if it has a name. Decide leaves its verdict out

	namespaces map[string]map[string]string // labels by name; from a Sketch
	members    []member                     // its own cluster, and then the peers; from a Sketch
	standIns   *standin.Set                 // from a Sketch
	setup      standin.Setup                // likewise
}

// Pod is a managed pod.
type Pod struct {
	Name       string            // namespace/name
	Labels     labels.LabelArray // who: those that make the identity
	Addrs      []netip.Addr      // its own; a pod without one cannot be asked about
	NamedPorts types.NamedPorts
	Node       string // that it runs on; empty: the local one
	Replicas   bool   // it stands for all pods of a workload
}

// HostPod is a pod in the network of its node: a further name of the node. No policy
// selects it.
type HostPod struct {
	Name       string       // namespace/name
	Host       string       // name of the Host that is its node
	Addrs      []netip.Addr // its node's; empty: all of Host
	NamedPorts types.NamedPorts
}

// Host is an end that is no pod: a node, or somebody outside.
type Host struct {
	Name    string
	Addrs   []netip.Addr
	Labels  labels.LabelArray // of a node or an API server its reserved labels; nil: outside
	Node    string            // the node that it is; empty: none, or one whose pods do not say that they run there
	Subject labels.LabelArray // of a node, for host policies; see types.NodeLabels
}

// End is one end of a connection as the data plane knows it.
type End struct {
	Name       string // of the pod or host; of nobody's address the address
	HostPod    string // the pod in the network of the node Name that was asked for; empty: none
	Node       string // that a pod runs on, or that a host is; empty: not known
	Addr       netip.Addr
	Pod        bool              // its policy is asked
	Subject    labels.LabelArray // see Host
	Replicas   bool              // see Pod
	Cluster    string            // the peer to which it belongs; empty: none
	Labels     labels.LabelArray // who: those that make the identity
	NamedPorts types.NamedPorts
	Identity   identity.NumericIdentity // who
	Prefix     identity.NumericIdentity // where; 0: no policy names a prefix around the address

	serves       bool // the address is that of an API server on Node
	controlPlane bool // Node runs an API server; not set for pods
}

// Numbers gives one number per label set, the same one for as long as it lives.
// The zero value is ready.
type Numbers struct {
	byKey map[string]identity.NumericIdentity
	pods  identity.NumericIdentity // numbers given to pods
	local identity.NumericIdentity // numbers given to prefixes
}

// Of returns the number of a label set.
func (n *Numbers) Of(a labels.LabelArray) identity.NumericIdentity {
	if id, ok := identity.LookupReservedByLabels(a); ok {
		return id
	}
	key := a.Key()
	if id, ok := n.byKey[key]; ok {
		return id
	}
	if n.byKey == nil {
		n.byKey = map[string]identity.NumericIdentity{}
	}
	id := 256 + n.pods
	if scope := identity.ScopeForLabels(a); scope != identity.ScopeGlobal {
		n.local++
		id = identity.NumericIdentity(scope) | n.local
	} else {
		n.pods++
	}
	n.byKey[key] = id
	return id
}
