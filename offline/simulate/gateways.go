package simulate

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"github.com/weirnet/weir/pkg/egress"
	"github.com/weirnet/weir/pkg/egress/plan"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/mesh"
	"github.com/weirnet/weir/pkg/policy/target"
	"github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/workload"
)

// gateways is the plan of the egress policies of one cluster.
type gateways struct {
	*plan.Plan
	knowsNodes bool // the input has Node objects
}

// newGateways returns the plans of the clusters that have egress policies, by the suffix of their names.
func newGateways(w World) map[string]gateways {
	policies := map[string][]*types.Policy{}
	for _, p := range w.Policies {
		if p.Gateway != nil {
			policies[p.Resource.Cluster] = append(policies[p.Resource.Cluster], p)
		}
	}

	nodes := map[string][]*workload.Node{}
	for _, h := range w.Hosts {
		node := &workload.Node{Name: h.Node, Labels: map[string]string{}}
		for _, l := range h.Subject {
			if l.Source == labels.SourceNode {
				node.Labels[l.Key] = l.Value
			}
		}
		if h.Node != "" && len(node.Labels) > 0 {
			cluster := mesh.PeerOf(h.Name)
			nodes[cluster] = append(nodes[cluster], node)
		}
	}

	out := map[string]gateways{}
	for cluster, all := range policies {
		out[cluster] = gateways{plan.New(all, nodes[cluster]), len(nodes[cluster]) > 0}
	}
	return out
}

// podGateways are the exits of one pod.
type podGateways struct {
	gateways
	exits    []*plan.Exit
	replicas bool // the pod's name is made up, so it may get any gateway of a policy
}

func (c *Cluster) gatewaysOf(pod End) podGateways {
	key, cluster := mesh.LocalName(pod.Name), mesh.PeerOf(pod.Name)
	g, has := c.gateways[cluster]
	if !has {
		return podGateways{}
	}
	return podGateways{g, g.ExitsOf(plan.Pod{Key: key, Labels: pod.Labels, Node: pod.Node}), pod.Replicas}
}

func (g podGateways) path(to netip.Addr) egress.Path {
	chosen := plan.Choose(g.exits, netip.PrefixFrom(to, to.BitLen()))
	if chosen == nil {
		return egress.Path{}
	}

	var nodes, sources []string
	for _, e := range g.Exits() {
		if e != chosen && (!g.replicas || e.Policy != chosen.Policy) {
			continue
		}

		path := e.Path(to, "")
		if !g.knowsNodes && !e.Policy.Refused() {
			path.Gateway, path.Problem = nodeInWords(e), ""
		}
		if path.Problem != "" {
			return path
		}
		nodes, sources = append(nodes, path.Gateway), append(sources, path.Source)
	}

	either := func(texts []string) string { return strings.Join(slices.Compact(texts), " or ") }
	return egress.Path{Policy: chosen.Resource.Name, Gateway: either(nodes), Source: either(sources)}
}

func nodeInWords(e *plan.Exit) string {
	selector := e.Policy.Gateways[e.Index].Nodes
	if selector.IsEmpty() {
		return "a node"
	}
	return "a node with " + selector.Text(func(r labels.Requirement) string { return r.Key })
}

// Gateway returns the way of a connection through an egress gateway.
func (c *Cluster) Gateway(from, to End) egress.Path {
	if !from.Pod || !to.Labels.HasWorld() {
		return egress.Path{}
	}
	return c.gatewaysOf(from).path(to.Addr)
}

// GatewayRegions is Regions for one cluster, and also splits by the prefixes of its egress policies.
func (c *Cluster) GatewayRegions(within []netip.Prefix) []target.Region {
	blocks := slices.Collect(maps.Keys(c.Prefixes))
	for _, g := range c.gateways {
		blocks = append(blocks, plan.Prefixes(g.Exits())...)
	}
	return splitRegions(within, blocks, c)
}

// GatewayChange says that pods reach outside addresses by another egress gateway, or from another address.
// One without Pods is a changed egress policy, whose effect the pods of the input do not show.
type GatewayChange struct {
	Pods    []string    `json:"pods,omitempty"`
	To      []string    `json:"to,omitempty"`
	Old     egress.Path `json:"old,omitzero"`
	New     egress.Path `json:"new,omitzero"`
	Policy  string      `json:"policy,omitempty"` // with its place; only without Pods
	MayOpen bool        `json:"mayOpen"`          // packets may arrive with a source address that they did not have
}

// gatewayChanges compares the ways out of the pods of the new cluster. A new pod had no gateway before.
func (d *differ) gatewayChanges() {
	old, now := d.clusters[0].Cluster, d.clusters[1].Cluster
	if len(old.gateways)+len(now.gateways) == 0 {
		return
	}

	// Pods with the same exits in both clusters have the same changes.
	known := map[string][]int{}
	for _, pod := range now.world.Pods {
		was, is := old.byName[pod.Name], now.byName[pod.Name]
		if len(is) == 0 || (d.Pod != "" && d.Pod != pod.Name) {
			continue
		}

		var before podGateways
		if len(was) > 0 && was[0].Pod {
			before = old.gatewaysOf(was[0])
		}
		after := now.gatewaysOf(is[0])

		key := fmt.Sprint(before.exits, after.exits, pod.Replicas) // the addresses of the exits
		if _, done := known[key]; !done {
			known[key] = d.addGatewayChanges(before, after)
		}
		for _, i := range known[key] {
			d.Gateways[i].Pods = append(d.Gateways[i].Pods, pod.Name)
		}
	}

	if d.Pod == "" && d.To == "" {
		d.unseenGatewayChanges()
	}
}

// addGatewayChanges adds the changes of a group of pods, still without these, and returns their indexes.
func (d *differ) addGatewayChanges(before, after podGateways) (added []int) {
	blocks := plan.Prefixes(slices.Concat(before.exits, after.exits))
	for _, region := range splitRegions(d.askedOutside(), blocks, d.clusters[0].Cluster, d.clusters[1].Cluster) {
		was, is := before.path(region.Addr), after.path(region.Addr)
		if was.String() == is.String() {
			continue
		}

		i := slices.IndexFunc(added, func(i int) bool { return d.Gateways[i].Old == was && d.Gateways[i].New == is })
		if i < 0 {
			opens := is.Problem == "" && (is.Source != was.Source || was.Problem != "")
			i, added = len(added), append(added, len(d.Gateways))
			d.Gateways = append(d.Gateways, GatewayChange{Old: was, New: is, MayOpen: opens})
		}
		d.Gateways[added[i]].To = append(d.Gateways[added[i]].To, region.String())
	}
	return added
}

// askedOutside returns the outside addresses of the query's destination.
func (d *differ) askedOutside() (out []netip.Prefix) {
	if prefix, ok := d.Prefix(); ok {
		return []netip.Prefix{prefix}
	}
	if d.To == "" || d.To == target.World {
		return Everywhere()
	}

	for _, e := range d.clusters[1].byName[d.To] {
		out = append(out, netip.PrefixFrom(e.Addr, e.Addr.BitLen()))
	}
	return out
}

// unseenGatewayChanges adds the changed egress policies that no change names yet.
func (d *differ) unseenGatewayChanges() {
	meaning := func(p *types.Policy) string { return fmt.Sprint(p.Subject.Key(), *p.Gateway) }

	in := map[string]uint8{} // a bit for each cluster
	for i, c := range d.clusters {
		for _, p := range c.world.Policies {
			if p.Gateway != nil {
				in[meaning(p)] |= 1 << i
			}
		}
	}

	named := map[string]bool{}
	for _, change := range d.Gateways {
		named[change.Old.Policy], named[change.New.Policy] = true, true
	}
	for i, c := range slices.Backward(d.clusters) { // the new place of a policy is shown
		for _, p := range c.world.Policies {
			if p.Gateway != nil && in[meaning(p)] == 1<<i && !named[p.Resource.Name] {
				named[p.Resource.Name] = true
				d.Gateways = append(d.Gateways, GatewayChange{Policy: p.Resource.Placed(), MayOpen: true})
			}
		}
	}
}
