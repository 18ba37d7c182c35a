package peers

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"

	"github.com/weirnet/weir/pkg/k8s/v1alpha1"
	"github.com/weirnet/weir/pkg/mesh/meshapi"
	"github.com/weirnet/weir/pkg/workload"
)

// peer is what the data plane needs of a WeirPeer and its WeirPeerNodes. It is stored.
type peer struct {
	Name      string             `json:"name"`
	PodCIDRs  []netip.Prefix     `json:"podCIDRs"`
	NodeCIDRs []netip.Prefix     `json:"nodeCIDRs"`
	Nodes     []meshapi.NodeSpec `json:"nodes,omitempty"` // sorted by name
}

// gather returns the peers, the oldest first. It leaves out the nodes that have none.
func gather(objects []meshapi.WeirPeer, nodes []meshapi.WeirPeerNode) (out []peer) {
	slices.SortFunc(objects, func(a, b meshapi.WeirPeer) int {
		return cmp.Or(a.CreationTimestamp.Compare(b.CreationTimestamp.Time), cmp.Compare(a.Name, b.Name))
	})
	nodesOf := map[string][]meshapi.NodeSpec{}
	for _, n := range nodes {
		nodesOf[n.Spec.Peer] = append(nodesOf[n.Spec.Peer], n.Spec)
	}

	for _, o := range objects {
		own := nodesOf[o.Name]
		slices.SortFunc(own, func(a, b meshapi.NodeSpec) int { return cmp.Compare(a.Node, b.Node) })
		out = append(out, peer{
			Name:      o.Name,
			PodCIDRs:  v1alpha1.Prefixes(o.Spec.PodCIDRs),
			NodeCIDRs: v1alpha1.Prefixes(o.Spec.NodeCIDRs),
			Nodes:     own,
		})
	}
	return out
}

// claim is a prefix or a single address, with a text that names its owner.
type claim struct {
	prefix netip.Prefix
	owner  string
}

// admission gives each address one owner: this cluster, or the first peer that asks.
type admission struct {
	hosts    map[netip.Addr]string // of nodes and API servers
	needed   []claim               // those of them by which nodes reach each other and the API servers
	prefixes []claim               // of this cluster's pods
	ranges   []claim               // of the pods of peers
	refused  map[string][]string   // the reasons, by peer
}

// admit returns the rows for the tables, and by peer why parts of it are missing there. local has
// the nodes and API servers of this cluster.
func admit(cluster string, local []*workload.Node, peers []peer) (rows []*workload.Peer, refused map[string][]string) {
	a := admission{hosts: map[netip.Addr]string{}, refused: map[string][]string{}}
	for _, n := range local {
		owner := "the node " + n.Name
		if n.APIServer {
			owner = "the API server"
		}
		a.addHost(n, owner)
		for _, p := range n.PodCIDRs {
			a.prefixes = append(a.prefixes, claim{p, owner})
		}
	}

	for _, p := range peers {
		if p.Name == cluster {
			a.refuse(p.Name, "it has the name of this cluster, so its pods would count as local ones")
			continue
		}
		rows = append(rows, a.admitPeer(p))
	}
	slices.SortFunc(rows, func(a, b *workload.Peer) int { return cmp.Compare(a.Name, b.Name) })
	return rows, a.refused
}

// addHost needs only the first address of a node in each family. A further one, as of a bridge for
// containers, must not end a peering.
func (a *admission) addHost(n *workload.Node, owner string) {
	for i, address := range n.Addresses {
		a.hosts[address] = owner
		sameFamily := func(other netip.Addr) bool { return other.Is4() == address.Is4() }
		if n.APIServer || slices.IndexFunc(n.Addresses, sameFamily) == i {
			a.needed = append(a.needed, claim{netip.PrefixFrom(address, address.BitLen()), owner})
		}
	}
}

func (a *admission) refuse(peer, format string, args ...any) {
	a.refused[peer] = append(a.refused[peer], fmt.Sprintf(format, args...))
}

func (a *admission) admitPeer(p peer) *workload.Peer {
	row := &workload.Peer{Name: p.Name, NodeCIDRs: p.NodeCIDRs}
	for _, r := range p.PodCIDRs {
		if conflict := a.rangeConflict(r); conflict != "" {
			a.refuse(p.Name, "its range %s %s", r, conflict)
		} else {
			row.PodCIDRs = append(row.PodCIDRs, r)
		}
	}
	for _, r := range row.PodCIDRs {
		a.ranges = append(a.ranges, claim{r, "the peer " + p.Name})
	}

	// Usually there are none, so that a node costs no search.
	near := slices.DeleteFunc(slices.Clone(a.prefixes), func(c claim) bool {
		return !slices.ContainsFunc(row.PodCIDRs, c.prefix.Overlaps) && !slices.ContainsFunc(row.NodeCIDRs, c.prefix.Overlaps)
	})
	for _, spec := range p.Nodes {
		node, problem := a.admitNode(row, spec, near)
		if problem != "" {
			a.refuse(p.Name, "its node %q %s", spec.Node, problem)
			continue
		}
		row.Nodes = append(row.Nodes, node)
	}

	// Only now, because a node that was replaced may share its address with its heir.
	for _, n := range row.Nodes {
		a.addHost(n, "the node "+n.Name)
	}
	return row
}

// rangeConflict lets a range contain local pod prefixes. They are narrower, so they win, and one
// misplaced node does not end the whole peering.
func (a *admission) rangeConflict(r netip.Prefix) string {
	for _, c := range a.needed {
		if covers(r, c.prefix) {
			return fmt.Sprintf("contains %s of %s", c.prefix.Addr(), c.owner)
		}
	}
	for _, c := range a.prefixes {
		if covers(c.prefix, r) {
			return fmt.Sprintf("is inside %s of %s", c.prefix, c.owner)
		}
	}
	return overlap(a.ranges, r)
}

func (a *admission) admitNode(of *workload.Peer, spec meshapi.NodeSpec, local []claim) (_ *workload.Node, problem string) {
	n := &workload.Node{
		Name:       meshapi.Qualify(spec.Node, of.Name),
		Cluster:    of.Name,
		Addresses:  addresses(spec.Addresses),
		External:   addresses(spec.External),
		PodCIDRs:   v1alpha1.Prefixes(spec.PodCIDRs),
		Silent:     spec.Silent,
		PublicKeys: spec.Encryption,
	}

	for _, p := range n.PodCIDRs {
		if !within(of.PodCIDRs, p) {
			return nil, fmt.Sprintf("has the pod prefix %s, which is in none of the podCIDRs in force", p)
		}
		if conflict := overlap(local, p); conflict != "" {
			return nil, fmt.Sprintf("has the pod prefix %s, which %s", p, conflict)
		}
	}

	for _, address := range n.Addresses {
		single := netip.PrefixFrom(address, address.BitLen())
		if owner := a.hosts[address]; owner != "" {
			return nil, fmt.Sprintf("has the address %s of %s", address, owner)
		}
		if conflict := overlap(local, single); conflict != "" {
			return nil, fmt.Sprintf("has the address %s, which %s", address, conflict)
		}
		if !within(of.NodeCIDRs, single) && !within(n.PodCIDRs, single) {
			return nil, fmt.Sprintf("has the address %s, which is in none of the nodeCIDRs", address)
		}
	}
	if len(n.Addresses) == 0 {
		return nil, "has no address"
	}
	return n, ""
}

// addresses parses texts, and leaves out those that no host can have as its address.
func addresses(texts []string) (out []netip.Addr) {
	for _, text := range texts {
		if a, err := netip.ParseAddr(text); err == nil && a.IsGlobalUnicast() && a.Zone() == "" {
			out = append(out, a.Unmap())
		}
	}
	return out
}

func overlap(claims []claim, p netip.Prefix) string {
	for _, c := range claims {
		if c.prefix.Overlaps(p) {
			return fmt.Sprintf("overlaps with %s of %s", c.prefix, c.owner)
		}
	}
	return ""
}

func covers(wide, p netip.Prefix) bool { return wide.Bits() <= p.Bits() && wide.Contains(p.Addr()) }

func within(ranges []netip.Prefix, p netip.Prefix) bool {
	return slices.ContainsFunc(ranges, func(r netip.Prefix) bool { return covers(r, p) })
}
