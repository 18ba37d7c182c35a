package objects

import (
	"fmt"
	"net/netip"
	"slices"

	"k8s.io/utils/ptr"

	"github.com/weirnet/weir/pkg/source"
	"github.com/weirnet/weir/pkg/util/diagnosis"
	"github.com/weirnet/weir/pkg/workload"
)

// FieldPodIPs is the field of all problems with the addresses of pods.
const FieldPodIPs = "status.podIPs"

// Place says where an object is defined.
type Place struct {
	File string
	Line int
}

// Place returns where the object is defined.
func (o *Object) Place() Place { return Place{o.Path(), int(o.Line)} }

// ignoredValue returns the warning for a value at this place that does not count.
func (at Place) ignoredValue(field, cause, fix string) source.Problem {
	parts := diagnosis.Parts{Cause: cause, Fix: fix}
	return source.Problem{File: at.File, Line: at.Line, Field: field, Warning: true, NotTaken: true, Text: parts.String(), Parts: parts}
}

// Claims says who has an address. Each result is empty if nobody has it.
//
// An object loses the addresses that it cannot own. Otherwise its author could give its labels, or
// the rights of a node, to somebody else.
type Claims interface {
	// NodeAt returns the first Node by CompareNodes that lists the address.
	NodeAt(a netip.Addr) string
	// PodAt returns the first Pod by its place that has the address as its own.
	PodAt(a netip.Addr) string
	// ServiceAt returns the last Service by name with this cluster IP or load balancer, or that of
	// the API server for its endpoints. External IPs do not count, because any author may choose them.
	ServiceAt(a netip.Addr) string
	// PrefixAt returns the first Node by CompareNodes with a pod prefix that contains the address.
	PrefixAt(a netip.Addr) string
	// HasPrefixes reports whether pods are expected to stay in the prefixes of their nodes.
	HasPrefixes() bool
	// Node returns the result of CheckNode for a node, or nil.
	Node(name string) *workload.Node
}

// ownAddresses returns the addresses for which refusal is empty, and a warning for each other one.
// The result is the list itself if there is no warning.
func ownAddresses(
	list []netip.Addr, at Place, field, owner, object string, refusal func(netip.Addr) string,
) (own []netip.Addr, problems []source.Problem) {
	for _, a := range list {
		if why := refusal(a); why == "" {
			own = append(own, a)
		} else {
			cause := fmt.Sprintf("%s %s and is ignored as an address of the %s", a, why, owner)
			problems = append(problems, at.ignoredValue(field, cause, "correct the field ("+object+")"))
		}
	}
	if len(problems) == 0 {
		return list, nil
	}
	return own, problems
}

// CheckNode removes the addresses of earlier Nodes, and those that no host can have. A silent Node
// also loses the prefixes that a live one has, so that its former pods give their labels to no new ones.
func CheckNode(n *workload.Node, at Place, c Claims) (*workload.Node, []source.Problem) {
	own, problems := ownAddresses(n.Addresses, at, "status.addresses", "node", "Node "+n.Name, func(a netip.Addr) string {
		why := workload.NoHostAddress(a)
		if first := c.NodeAt(a); why == "" && first != n.Name {
			if c.Node(first).CompareLiveness(n) < 0 {
				return "is an address of node " + first + ", whose kubelet has reported more recently,"
			}
			return "is an address of node " + first
		}
		return why
	})

	var prefixes []netip.Prefix
	for _, p := range n.PodCIDRs {
		if heir := PrefixHeir(n, p, c); heir == "" {
			prefixes = append(prefixes, p)
		} else {
			cause := fmt.Sprintf("%s belongs to node %s, whose kubelet has reported more recently, and is ignored", p, heir)
			problems = append(problems, at.ignoredValue("spec.podCIDRs", cause, "correct the field (Node "+n.Name+")"))
		}
	}

	if len(problems) > 0 {
		n = new(*n)
		n.Addresses = own
		n.PodCIDRs = prefixes
	}
	return n, problems
}

// WithoutPodAddresses removes the addresses that a node lists, but that its pods have.
func WithoutPodAddresses(n *workload.Node, c Claims) *workload.Node {
	isOfPod := func(a netip.Addr) bool { return c.PodAt(a) != "" }
	if slices.ContainsFunc(n.Addresses, isOfPod) {
		n = new(*n)
		n.Addresses = slices.DeleteFunc(slices.Clone(n.Addresses), isOfPod)
	}
	return n
}

// PrefixHeir returns the node that has taken a whole prefix of a silent node over; empty: none.
// The agent's own node keeps its prefixes, because its pods have addresses from them.
func PrefixHeir(n *workload.Node, p netip.Prefix, c Claims) string {
	if !n.Silent || n.Local {
		return ""
	}
	name := c.PrefixAt(p.Addr())
	if name == "" || name == n.Name {
		return ""
	}

	covers := func(q netip.Prefix) bool { return q.Bits() <= p.Bits() && q.Contains(p.Addr()) }
	if heir := c.Node(name); heir.CompareLiveness(n) < 0 && slices.ContainsFunc(heir.PodCIDRs, covers) {
		return name
	}
	return ""
}

// CheckSlice removes the addresses that no host can have.
func CheckSlice(s *workload.EndpointSlice, at Place) (*workload.EndpointSlice, []source.Problem) {
	own, problems := ownAddresses(s.Addresses, at, "endpoints", "service", "EndpointSlice "+s.Namespace+"/"+s.Name, workload.NoHostAddress)
	if len(problems) > 0 {
		s = new(*s)
		s.Addresses = own
	}
	return s, problems
}

// AddressesOf returns the addresses of all slices, sorted and each once. Policies refer to them, so it leaves out
// the slices of the mesh: a peer must not be able to widen a rule.
func AddressesOf(all []*workload.EndpointSlice) (out []netip.Addr) {
	for _, s := range all {
		if !s.OfMesh {
			out = append(out, s.Addresses...)
		}
	}
	slices.SortFunc(out, netip.Addr.Compare)
	return slices.Compact(out)
}

// ServiceAddresses returns the addresses for Claims.ServiceAt.
func ServiceAddresses(s *workload.Service) []netip.Addr {
	return slices.Concat(s.ClusterIPs, ptr.Deref(s.Exposure, workload.Exposure{}).LoadBalancers)
}

// CheckAPIServer removes the addresses of pods from the endpoints of the API server, because such
// a pod would get its rights.
func CheckAPIServer(servers []netip.Addr, at Place, c Claims) ([]netip.Addr, []source.Problem) {
	return ownAddresses(servers, at, "endpoints", "API server", "EndpointSlice of Service "+workload.APIServerService, func(a netip.Addr) string {
		if pod := c.PodAt(a); pod != "" {
			return "is an address of Pod " + pod
		}
		return ""
	})
}

// CheckPod removes the addresses that PodRefusal refuses. An address that two Pods have is reported
// but stays with both, because one of them may be about to end.
func CheckPod(p *workload.Pod, at Place, c Claims, o Options) (*workload.Pod, []source.Problem) {
	if p.Ended() {
		return p, nil
	}

	key := p.Key()
	own, problems := ownAddresses(p.IPs, at, FieldPodIPs, "pod", "Pod "+key, func(a netip.Addr) string { return PodRefusal(p, a, c, o) })
	if len(problems) > 0 {
		p = new(*p)
		p.IPs = own
	}
	if p.FromEntry { // pkg/sharing warns of the entry
		return p, nil
	}

	for _, a := range own {
		if first := c.PodAt(a); !p.HostNetwork && first != "" && first != key {
			text := fmt.Sprintf("%s is also an address of Pod %s; remove the object of the pod that no longer exists (Pod %s)", a, first, key)
			problems = append(problems, source.Problem{File: at.File, Line: at.Line, Field: FieldPodIPs, Warning: true, Text: text})
		}
	}
	return p, problems
}

// PodRefusal says why a pod cannot have an address; empty: it can. Of the addresses that Nodes list, it
// can have only a further one of its own node. It asks PodAt only for a pod in the network of its node.
func PodRefusal(p *workload.Pod, a netip.Addr, c Claims, o Options) string {
	if why := workload.NoHostAddress(a); why != "" {
		return why
	}

	node := c.NodeAt(a)
	switch {
	case !p.HostNetwork && node != "" && (node != p.Node || !c.Node(node).IsFurther(a)):
		return "is an address of node " + node
	case !p.HostNetwork:
	case c.PodAt(a) != "":
		return "is an address of Pod " + c.PodAt(a)
	case node != "" && node != p.Node && p.Node != "":
		return fmt.Sprintf("is an address of node %s, and the pod uses the network of node %s,", node, p.Node)
	case node != "":
		return ""
	case len(ptr.Deref(c.Node(p.Node), workload.Node{}).Addresses) > 0:
		return "is not an address of node " + p.Node + ", whose network the pod uses,"
	}
	return prefixRefusal(p, a, c, o)
}

// prefixRefusal refuses an address outside the prefixes of the pod's node only if somebody else has
// it. The pods of another plugin, and those of a pool that no Node object lists, are outside too.
func prefixRefusal(p *workload.Pod, a netip.Addr, c Claims, o Options) string {
	if p.FromEntry && !mayPublish(c.Node(p.Node), a, o) {
		return "is outside the pod prefixes of node " + p.Node
	}

	here := p.Node == "" || p.Node == o.NodeName
	if !c.HasPrefixes() || InPrefixes(c.Node(p.Node), a) || (here && InPrefixes(c.Node(o.NodeName), a)) {
		return ""
	}

	if service := c.ServiceAt(a); service != "" {
		return "is an address of Service " + service
	}
	if here || o.NoRouting { // the endpoints say who has the addresses of local pods
		return ""
	}
	if node := c.PrefixAt(a); node != "" {
		return "is in the pod prefix of node " + node + ", but the pod runs on node " + p.Node + ","
	}
	return ""
}

// mayPublish reports whether a node, which may be nil, may give an address to a pod by an entry. Otherwise an agent
// could give the address of an outside host the rights of any pod.
func mayPublish(n *workload.Node, a netip.Addr, o Options) bool {
	isOfFamily := func(p netip.Prefix) bool { return p.Addr().Is4() == a.Is4() }
	isBound := o.RequirePrefixes || (n != nil && slices.ContainsFunc(n.PodCIDRs, isOfFamily))
	return o.IgnorePrefixes || !isBound || InPrefixes(n, a)
}

// InPrefixes reports whether a node, which may be nil, has the address in a pod prefix.
func InPrefixes(n *workload.Node, a netip.Addr) bool {
	return n != nil && slices.ContainsFunc(n.PodCIDRs, func(p netip.Prefix) bool { return p.Contains(a) })
}
