package ingest

import (
	"net/netip"
	"slices"

	"github.com/weirnet/weir/pkg/source/kinds"
	"github.com/weirnet/weir/pkg/source/objects"
	"github.com/weirnet/weir/pkg/workload"
)

// apiServerID stands for the row of the API server in the table of nodes. No Node has such a name.
const apiServerID = kinds.Node + "/" + workload.APIServerService

// claims indexes the objects that count by the addresses that they claim. It implements
// objects.Claims, and marks the objects whose rows a changed claim may change.
type claims struct {
	registry
	options objects.Options

	nodes    multimap[netip.Addr, string]
	tunnels  multimap[netip.Addr, string]
	prefixes multimap[netip.Prefix, string]
	lengths  map[int]int               // how many of the prefixes have each length
	silent   map[string]*workload.Node // only these can lose a prefix
	services multimap[netip.Addr, string]
	pods     multimap[netip.Addr, *objects.Object] // without ended ones
	slices   multimap[string, *objects.Object]     // by the key of their Service
	served   multimap[netip.Addr, string]          // the Services that have the address among their servers

	podsOn map[string]map[*objects.Object]bool // by node
	// strays are the pods with an address outside the prefixes of their node. Only they depend on
	// the prefixes of other nodes.
	strays map[*objects.Object]bool

	dirty map[string]bool // ids
}

func newClaims(o objects.Options) claims {
	return claims{
		registry: newRegistry(),
		options:  o,
		nodes:    multimap[netip.Addr, string]{},
		tunnels:  multimap[netip.Addr, string]{},
		prefixes: multimap[netip.Prefix, string]{},
		lengths:  map[int]int{},
		silent:   map[string]*workload.Node{},
		services: multimap[netip.Addr, string]{},
		pods:     multimap[netip.Addr, *objects.Object]{},
		slices:   multimap[string, *objects.Object]{},
		served:   multimap[netip.Addr, string]{},
		podsOn:   map[string]map[*objects.Object]bool{},
		strays:   map[*objects.Object]bool{},
		dirty:    map[string]bool{},
	}
}

// valueOf returns nil if the object is nil or has another type.
func valueOf[T any](o *objects.Object) *T {
	if o == nil {
		return nil
	}
	v, _ := o.Value.(*T)
	return v
}

// replace indexes the new owner of an id instead of the former one.
func (c *claims) replace(id string, old, now *objects.Object) {
	c.dirty[id] = true
	a, b := valueOf[workload.Node](old), valueOf[workload.Node](now)
	if a != nil && b != nil && sameClaims(a, b) {
		return
	}

	if old != nil {
		c.index(old, false)
	}
	if now != nil {
		c.index(now, true)
	}
}

// sameClaims reports whether two versions of a Node claim the same addresses with the same rank.
func sameClaims(a, b *workload.Node) bool {
	return slices.Equal(a.Addresses, b.Addresses) &&
		slices.Equal(a.PodCIDRs, b.PodCIDRs) &&
		slices.Equal(a.Tunnels, b.Tunnels) &&
		a.CompareLiveness(b) == 0
}

func (c *claims) index(o *objects.Object, add bool) {
	switch v := o.Value.(type) {
	case *workload.Pod:
		if v.Ended() || len(v.IPs) == 0 {
			return
		}

		delete(c.strays, o)
		setInner(c.podsOn, v.Node, o, add)
		for _, a := range v.IPs {
			c.pods.update(a, o, add)
		}
		c.markPod(o)
	case *workload.Node:
		c.indexNode(v, add)
	case *workload.Service:
		c.indexService(v.Key(), objects.ServiceAddresses(v), add)
	case *workload.EndpointSlice:
		if v.Service == "" {
			return
		}

		key := v.Namespace + "/" + v.Service
		c.slices.update(key, o, add)
		c.markService(key)
		if key == workload.APIServerService {
			c.indexService(key, v.Addresses, add)
		}
	}
}

func (c *claims) indexService(key string, addresses []netip.Addr, add bool) {
	for _, a := range addresses {
		c.services.update(a, key, add)
		c.markAddress(a)
	}
}

func (c *claims) indexNode(n *workload.Node, add bool) {
	for _, a := range n.Addresses {
		c.nodes.update(a, n.Name, add)
		c.markAddress(a)
		for _, rival := range c.nodes[a] {
			c.markNode(rival)
		}
	}
	for _, a := range n.Tunnels {
		c.tunnels.update(a, n.Name, add)
	}
	c.markNode(n.Name)
	if len(n.PodCIDRs) == 0 {
		return
	}

	delete(c.silent, n.Name)
	if add && n.Silent {
		c.silent[n.Name] = n
	}

	by := -1
	if add {
		by = 1
	}
	for _, p := range n.PodCIDRs {
		c.prefixes.update(p, n.Name, add)
		setOrDelete(c.lengths, p.Bits(), c.lengths[p.Bits()]+by)
		for _, rival := range c.silent {
			if slices.ContainsFunc(rival.PodCIDRs, p.Overlaps) {
				c.markNode(rival.Name)
			}
		}
	}

	for pod := range c.strays {
		c.markPod(pod)
	}
	clear(c.strays) // they are judged again
}

func (c *claims) markService(key string) {
	c.dirty[kinds.Service+"/"+key] = true
	if key == workload.APIServerService {
		c.dirty[apiServerID] = true
	}
}

func (c *claims) markNode(name string) {
	c.dirty[kinds.Node+"/"+name] = true
	for pod := range c.podsOn[name] {
		c.markPod(pod)
	}
}

// markPod marks a pod and all that depend on whether it owns its addresses.
func (c *claims) markPod(pod *objects.Object) {
	for _, a := range valueOf[workload.Pod](pod).IPs {
		c.markAddress(a)
	}
}

func (c *claims) markAddress(a netip.Addr) {
	for _, pod := range c.pods[a] {
		c.dirty[pod.ID] = true
	}
	for _, node := range slices.Concat(c.nodes[a], c.tunnels[a]) {
		c.dirty[kinds.Node+"/"+node] = true
	}
	for _, service := range c.served[a] {
		c.markService(service)
	}
	if slices.Contains(c.services[a], workload.APIServerService) {
		c.dirty[apiServerID] = true
	}
}

// isStray reports whether a pod belongs into strays.
func (c *claims) isStray(p *workload.Pod) bool {
	node := c.Node(p.Node)
	isOutside := func(a netip.Addr) bool {
		return (c.NodeAt(a) == "" || node.IsFurther(a)) && !objects.InPrefixes(node, a)
	}
	return !p.Ended() && slices.ContainsFunc(p.IPs, isOutside)
}

// NodeAt implements objects.Claims.
func (c *claims) NodeAt(a netip.Addr) string { return c.firstNode(c.nodes[a]) }

func (c *claims) firstNode(names []string) string {
	if len(names) == 0 {
		return ""
	}
	return slices.MinFunc(names, func(a, b string) int { return objects.CompareNodes(c.listedNode(a), c.listedNode(b)) })
}

// listedNode returns a node with all that its object lists, or nil.
func (c *claims) listedNode(name string) *workload.Node {
	return valueOf[workload.Node](c.owners[kinds.Node+"/"+name])
}

// PodAt implements objects.Claims.
func (c *claims) PodAt(a netip.Addr) string {
	var first *objects.Object
	for _, o := range c.pods[a] {
		p := valueOf[workload.Pod](o)
		if p.HostNetwork || (first != nil && objects.Compare(o, first) >= 0) {
			continue
		}
		if objects.PodRefusal(p, a, c, c.options) == "" {
			first = o
		}
	}

	if first == nil {
		return ""
	}
	return first.ID[len(kinds.Pod)+1:]
}

// ServiceAt implements objects.Claims.
func (c *claims) ServiceAt(a netip.Addr) string {
	if keys := c.services[a]; len(keys) > 0 {
		return slices.Max(keys)
	}
	return ""
}

// PrefixAt implements objects.Claims.
func (c *claims) PrefixAt(a netip.Addr) string {
	var names []string
	for bits := range c.lengths {
		if p, err := a.Prefix(bits); err == nil {
			names = append(names, c.prefixes[p]...)
		}
	}
	return c.firstNode(names)
}

// HasPrefixes implements objects.Claims.
func (c *claims) HasPrefixes() bool { return len(c.prefixes) > 0 }

// Node implements objects.Claims.
func (c *claims) Node(name string) *workload.Node {
	n := c.listedNode(name)
	if n != nil {
		n, _ = objects.CheckNode(n, objects.Place{}, c)
	}
	return n
}
