package simulate

import (
	"slices"

	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/policy/target"
	"github.com/weirnet/weir/pkg/policy/types"
)

// OwnName returns the name of the cluster whose ends have no suffix; "" without peers.
func (c *Cluster) OwnName() string {
	if !c.world.isMesh() {
		return ""
	}
	return c.world.members[0].name
}

// isMesh reports whether the world has several clusters.
func (w *World) isMesh() bool { return len(w.members) > 1 }

// memberOf takes the field Cluster of an end or a policy.
func (w *World) memberOf(suffix string) member {
	return w.members[slices.IndexFunc(w.members, func(m member) bool { return m.suffix == suffix })]
}

// peerOf returns the peer to which a pod or host belongs; "" if there is none.
func (w *World) peerOf(name string) string {
	_, suffix := target.CutCluster(name)
	if suffix == "" || !slices.ContainsFunc(w.members, func(m member) bool { return m.suffix == suffix }) {
		return ""
	}
	return suffix
}

// isStranger reports whether a cluster takes an end of another one for an outside address.
// It does so with all nodes, and with the pods of a cluster that it has not joined.
func (w *World) isStranger(e End, cluster string) bool {
	if e.Cluster == cluster || (e.Labels.HasWorld() && !isAPIServer(e.Labels)) {
		return false
	}

	joined := w.memberOf(cluster).joined
	return !e.Pod || (joined != nil && !slices.Contains(joined, w.memberOf(e.Cluster).name))
}

// strangerTo returns the names of the clusters that take an end for an outside address.
func (w *World) strangerTo(e End) (clusters []string) {
	if !w.isMesh() {
		return nil
	}
	for _, m := range w.members {
		if w.isStranger(e, m.suffix) {
			clusters = append(clusters, m.name)
		}
	}
	return clusters
}

// asStranger returns an end with the identity of its bare address.
func (c *Cluster) asStranger(e End) End {
	return c.locate(e.Addr, End{Name: e.Name, HostPod: e.HostPod})
}

// anyOtherCluster stands for the peers of a cluster of which nothing says whether it has any.
const anyOtherCluster = "*"

// missingCluster returns a cluster that is not in the world, but whose pods a peer of a policy may select; "" if there is none.
func (w *World) missingCluster(p *types.Policy, peer types.Peer) string {
	if peer.Labels == nil || len(w.members) == 0 || w.members[0].name == "" {
		return ""
	}

	var candidates []string
	for r := range peer.Labels.All() {
		if r.Key == labels.KeyCluster {
			candidates = append(candidates, r.Values...)
		}
	}

	joined := w.memberOf(p.Resource.Cluster).joined
	candidates = append(candidates, joined...)
	if joined == nil && !w.isMesh() {
		candidates = append(candidates, anyOtherCluster)
	}

	for _, name := range candidates {
		given := slices.ContainsFunc(w.members, func(m member) bool { return m.name == name })
		if !given && SelectsIn(name, *peer.Labels) {
			return name
		}
	}
	return ""
}

// SelectsIn reports whether the selector of a rule's peer may match a pod of a cluster.
func SelectsIn(cluster string, s labels.Selector) (ofPods bool) {
	for r := range s.All() {
		switch {
		case r.Source == labels.SourceReserved && r.Operator.Demands():
			return false
		case r.Key == labels.KeyCluster && !r.Accepts(cluster, true):
			return false
		}
		ofPods = ofPods || r.Key == labels.KeyCluster || isAboutNamespace(r)
	}
	return ofPods
}

// missingClusterReason continues a sentence about a policy.
func missingClusterReason(name string) string {
	name, namedBy := target.CutCluster(name)
	switch name {
	case anyOtherCluster:
		return "changes for the pods of other clusters, and no --peer was given"
	case namedBy:
		return "changes for the pods of " + name + ", but that peer's .weir.yaml does not give it this cluster-name"
	}
	return "changes for the pods of the cluster " + name + ", which was not given with --peer"
}
