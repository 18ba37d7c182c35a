package sharing

import (
	"net/netip"
	"slices"

	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/mesh"
	"github.com/weirnet/weir/pkg/workload"
)

// ofPeer reports whether the endpoint is the copy of a pod in another cluster.
func (r *remote) ofPeer() bool {
	return mesh.PeerOf(r.node.Value()) != ""
}

// addPeers keeps the nodes of this cluster from giving out the addresses of peers.
func (p *places) addPeers(nodes []*workload.Node) {
	p.peers = make(map[string]*workload.Node, len(nodes))
	for _, n := range nodes {
		p.peers[n.Name], p.nodes[n.Name] = n, true
		for _, prefix := range n.PodCIDRs {
			if _, taken := p.owners[prefix]; !taken {
				p.owners[prefix] = n.Name
			}
		}
	}
}

// allowPeer reports whether a copy has only addresses of its node, and no label of another cluster.
func (p *places) allowPeer(r *remote) bool {
	node := p.peers[r.node.Value()]
	if node == nil || (r.labels != nil && !inClusterOnly(r.labels.set, node.Cluster)) {
		return false
	}

	return !slices.ContainsFunc(r.addrs, func(a netip.Addr) bool {
		i := slices.IndexFunc(node.PodCIDRs, func(prefix netip.Prefix) bool { return prefix.Contains(a) })
		if i < 0 {
			return true
		}
		gateway, reserved := workload.ReservedGateway(node.PodCIDRs[i])
		return reserved && (a == gateway || a == node.PodCIDRs[i].Addr())
	})
}

// inClusterOnly looks at all sources, because a selector can match any.
func inClusterOnly(set labels.LabelArray, cluster string) bool {
	name, _ := set.Get(labels.SourceK8s, labels.KeyCluster)
	return name == cluster && !slices.ContainsFunc(set, func(l labels.Label) bool { return l.Key == labels.KeyCluster && l.Value != cluster })
}

func samePrefixes(a, b *workload.Node) bool { return slices.Equal(a.PodCIDRs, b.PodCIDRs) }
