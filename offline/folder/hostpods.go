package folder

import (
	"cmp"
	"slices"

	"github.com/weirnet/weir/offline/simulate"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/policy/types"
)

// addOthers adds the pods that have no addresses of their own: those in the network of
// their node, and those that have ended. A node that is known only from such pods
// counts as a remote node, as in the agent.
func addOthers(s *simulate.Sketch, snap *Snapshot) {
	for _, key := range snap.PodOrder {
		p := snap.Pods[key]
		if p.Ended() {
			s.Ended = append(s.Ended, key)
			continue
		}
		if !p.HostNetwork {
			continue
		}
		pod := simulate.SketchedHostPod{SketchedPod: Pod(snap, key), Host: simulate.NodeName}
		node := snap.Nodes[p.Node]
		if node != nil && len(pod.Addrs) == 0 {
			pod.Addrs = node.Addresses
		}
		if p.Node != "" && p.Node != s.Node && (node == nil || !node.Local) {
			pod.Host = p.Node
			if !slices.ContainsFunc(s.Hosts, func(h simulate.SketchedHost) bool { return cmp.Or(h.Node, h.Name) == p.Node }) {
				s.Hosts = append(s.Hosts, simulate.SketchedHost{Host: simulate.Host{Name: p.Node, Node: p.Node, Subject: types.NodeLabels(nil),
					Labels: labels.NewLabelArray(labels.Reserved(labels.NameRemoteNode))}})
			}
		}
		s.HostPods = append(s.HostPods, pod)
	}
}
