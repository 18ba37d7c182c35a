package workload

import (
	"maps"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/weirnet/weir/pkg/types"
)

// Pod is a row of the table "pods".
type Pod struct {
	Namespace      string
	Name           string
	UID            string // empty: the source gave none
	Labels         Labels
	Annotations    map[string]string
	NamedPorts     []NamedPort // of all its containers
	HostPorts      []HostPort  // none if it uses the network of its node
	Node           string      // name of the node it runs on; empty: not scheduled
	HostNetwork    bool        // it uses the node's own network and addresses
	Condition      Condition   // as a backend of Services
	FromEntry      bool        `json:",omitempty"` // its node has described it in the shared store
	Phase          string      // Pending, Running, Succeeded, Failed, Unknown or empty
	IPs            []netip.Addr
	ServiceAccount string // empty: none
	Bandwidth      Bandwidth
	Workload       string // its controller as Kind/name; empty: none
}

// Labels are the labels of a pod, sorted by key. They are a list because the smallest map
// takes more memory than all the rest of the row.
type Labels []Label

// Label is a label as the pod's author wrote it.
type Label struct{ Key, Value string }

// LabelsOf returns the labels in a map.
func LabelsOf(m map[string]string) Labels {
	out := slices.Grow(Labels(nil), len(m))
	for k, v := range m {
		out = append(out, Label{k, v})
	}
	slices.SortFunc(out, func(a, b Label) int { return strings.Compare(a.Key, b.Key) })
	return out
}

// Map returns the labels as a new map; nil if there are none.
func (ls Labels) Map() map[string]string {
	if len(ls) == 0 {
		return nil
	}
	m := make(map[string]string, len(ls))
	for _, l := range ls {
		m[l.Key] = l.Value
	}
	return m
}

// Bandwidth holds the bandwidth limits in a pod's object.
type Bandwidth struct {
	Ingress, Egress Rate
}

// Rate is a limit in one direction; zero if the object has none.
type Rate struct {
	Given   uint64 // bits per second, from 1k to 1P
	Problem string // why the value is not a valid rate, with the name of the field
}

// NamedPort is a container port that has a name.
type NamedPort struct {
	Name  string
	Proto types.Proto
	Port  uint16 // host byte order
}

// HostPort is a port of the node that leads to a port of a pod.
type HostPort struct {
	Addr         netip.Addr // invalid: all addresses of the node; unspecified: all of its family
	Proto        types.Proto
	Port, Target uint16
}

// ListensAt reports whether the port is served at an address of its node.
func (h HostPort) ListensAt(a netip.Addr) bool {
	return !h.Addr.IsValid() || h.Addr == a || (h.Addr.IsUnspecified() && h.Addr.Is4() == a.Is4())
}

// Namespace is a row of the table "namespaces".
type Namespace struct {
	Name   string
	Labels map[string]string

	ClusterNames []string `json:",omitempty"` // under which the cluster has joined others; only kube-system has them
}

// Node is a row of the table "nodes".
type Node struct {
	Name      string
	Labels    map[string]string
	Addresses []netip.Addr
	PodCIDRs  []netip.Prefix // of its pods, without host bits
	Local     bool           // the node that this agent runs on
	APIServer bool           // the row is not a node but the API servers of the cluster
	Draining  bool           // it is being deleted or scaled down, so load balancers should avoid it
	Cordoned  bool           // it takes no new pods
	External  []netip.Addr   // those of Addresses that are only an ExternalIP
	Silent    bool           // its condition Ready is Unknown
	Tunnels   []netip.Addr   // of another plugin's tunnel devices; the node sends to pods from these too

	Boot string `json:",omitempty"` // the ID that its kubelet reports; empty: none

	// Leaving has those Addresses of the API servers that are no endpoints any more, but still have connections.
	Leaving []netip.Addr `json:",omitempty"`

	// Only a node of a Peer has these. Its Name is NODE@CLUSTER.
	Cluster    string
	PublicKeys string // the record of pkg/encryption
}

// Peer is a row of the table "peers": another cluster of the mesh. Its nodes are not in the table
// "nodes", so that no reader takes them for those of this cluster.
type Peer struct {
	Name                string
	PodCIDRs, NodeCIDRs []netip.Prefix
	Nodes               []*Node // sorted by name
}

// CompareLiveness is negative if only other is silent, and positive if only n is.
func (n *Node) CompareLiveness(other *Node) int {
	switch {
	case n.Silent == other.Silent:
		return 0
	case n.Silent:
		return 1
	}
	return -1
}

// ScaleDownTaint is the key of the taint by which the cluster autoscaler announces the removal of a node.
const ScaleDownTaint = "ToBeDeletedByClusterAutoscaler"

// CIDRGroup is a CiliumCIDRGroup: blocks of addresses under one name.
type CIDRGroup struct {
	Name   string
	Labels map[string]string
	Blocks []netip.Prefix
	// Refused says that the object has a mistake, so that Blocks may be only a part of what was meant.
	Refused bool
}

// Key is namespace/name.
func (p *Pod) Key() string { return PodKey(p.Namespace, p.Name) }

// PodKey is the key of a pod's row.
func PodKey(namespace, name string) string { return namespace + "/" + name }

// Ended reports whether the pod has ended. Its addresses may already
// belong to another pod.
func (p *Pod) Ended() bool { return p.Phase == "Succeeded" || p.Phase == "Failed" }

// OwnsAddresses reports whether IPs are the pod's own: it has not ended and does
// not use the node's network.
func (p *Pod) OwnsAddresses() bool { return !p.Ended() && !p.HostNetwork }

// TableHeader names the columns of TableRow.
func (p *Pod) TableHeader() []string {
	return []string{"Namespace", "Name", "Node", "Phase", "HostNetwork", "IPs"}
}

// TableRow prints the row for people.
func (p *Pod) TableRow() []string {
	host := ""
	if p.HostNetwork {
		host = "yes"
	}
	return []string{p.Namespace, p.Name, p.Node, p.Phase, host, join(p.IPs)}
}

// TableHeader names the columns of TableRow.
func (n *Namespace) TableHeader() []string { return []string{"Name", "Labels"} }

// TableRow prints the row for people.
func (n *Namespace) TableRow() []string { return []string{n.Name, joinLabels(n.Labels)} }

// TableHeader names the columns of TableRow.
func (n *Node) TableHeader() []string { return []string{"Name", "Local", "Addresses", "Labels"} }

// TableRow prints the row for people.
func (n *Node) TableRow() []string {
	local := ""
	if n.Local {
		local = "yes"
	}
	return []string{n.Name, local, join(n.Addresses), joinLabels(n.Labels)}
}

// TableHeader names the columns of TableRow.
func (p *Peer) TableHeader() []string { return []string{"Name", "Nodes"} }

// TableRow prints the row for people.
func (p *Peer) TableRow() []string { return []string{p.Name, strconv.Itoa(len(p.Nodes))} }

func join(as []netip.Addr) string {
	out := make([]string, len(as))
	for i, a := range as {
		out[i] = a.String()
	}
	return strings.Join(out, ",")
}

func joinLabels(m map[string]string) string {
	out := make([]string, 0, len(m))
	for _, k := range slices.Sorted(maps.Keys(m)) {
		out = append(out, k+"="+m[k])
	}
	return strings.Join(out, ",")
}
