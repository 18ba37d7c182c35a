package routerpod

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"

	"github.com/weirnet/weir/pkg/workload"
)

// Cluster is what a node knows when it places the prefixes.
type Cluster struct {
	Node     string         // its own name
	Chained  bool           // others choose the routes, so the router of any node may get the packets
	Links    map[string]int // the index of each local pod's link, by namespace/name
	Ranges   []netip.Prefix // of pods and cluster IPs, from settings
	Nodes    []*workload.Node
	Pods     []*workload.Pod
	Services []*workload.Service
}

// Placement says where the packets for a prefix go. At most one of Link, Node and Conflict is set;
// none is while no pod runs.
type Placement struct {
	Grant
	Link     int    // of the router, if it runs on this node
	Node     string // the other node on which it runs
	Conflict string // why the prefix is refused
}

// Place returns a placement for each grant.
func (c Cluster) Place(grants []Grant) (out []Placement) {
	for _, g := range grants {
		p := Placement{Grant: g, Conflict: c.conflict(g.Prefix)}
		if p.Conflict == "" {
			p.Link, p.Node = c.router(g)
		}
		out = append(out, p)
	}
	return out
}

// router chooses among the running pods of a grant: ready ones first, and then by name.
func (c Cluster) router(g Grant) (link int, node string) {
	var running []*workload.Pod
	for _, p := range c.Pods {
		if !g.Names(p.Namespace, p.Name, p.Workload) || !p.OwnsAddresses() {
			continue
		}
		if c.Links[p.Key()] != 0 || (!c.Chained && c.isRemote(p) && len(p.IPs) > 0) {
			running = append(running, p)
		}
	}
	if len(running) == 0 {
		return c.Links[workload.PodKey(g.Namespace, g.Name)], "" // a container without a Pod object
	}

	best := slices.MinFunc(running, func(a, b *workload.Pod) int {
		return cmp.Or(cmp.Compare(a.Condition, b.Condition), cmp.Compare(a.Name, b.Name))
	})
	if c.isRemote(best) {
		return 0, best.Node
	}
	return c.Links[best.Key()], ""
}

func (c Cluster) isRemote(p *workload.Pod) bool { return p.Node != "" && p.Node != c.Node }

// conflict names a part of the cluster that shares addresses with a prefix.
func (c Cluster) conflict(prefix netip.Prefix) string {
	if i := slices.IndexFunc(c.Ranges, prefix.Overlaps); i >= 0 {
		return fmt.Sprintf("it overlaps with the range %s of pods or cluster IPs", c.Ranges[i])
	}

	for _, n := range c.Nodes {
		if i := slices.IndexFunc(n.PodCIDRs, prefix.Overlaps); i >= 0 {
			return fmt.Sprintf("it overlaps with the pod prefix %s of node %s", n.PodCIDRs[i], n.Name)
		}
		if i := slices.IndexFunc(n.Addresses, prefix.Contains); i >= 0 {
			return fmt.Sprintf("it contains the address %s of node %s", n.Addresses[i], n.Name)
		}
	}

	for _, p := range c.Pods {
		if i := slices.IndexFunc(p.IPs, prefix.Contains); i >= 0 && !p.Ended() {
			return fmt.Sprintf("it contains the address %s of pod %s", p.IPs[i], p.Key())
		}
	}

	for _, s := range c.Services {
		if i := slices.IndexFunc(s.ClusterIPs, prefix.Contains); i >= 0 {
			return fmt.Sprintf("it contains the cluster IP %s of Service %s", s.ClusterIPs[i], s.Key())
		}
	}
	return ""
}
