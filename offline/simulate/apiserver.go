package simulate

import (
	"maps"
	"slices"

	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/policy"
)

// servingHost stands for the identity host of a node with an API server, among the keys of
// classifier.matching. No address has this number.
const servingHost = ^identity.NumericIdentity(0)

func isAPIServer(a labels.LabelArray) bool { return a.HasReserved(labels.NameKubeAPIServer) }

// placeAPIServer completes an end that is an API server, or a node that runs one.
func (c *Cluster) placeAPIServer(e End) End {
	node, serves := c.world.APIServers[e.Addr]
	if serves {
		e.Node = node
		e.serves = true
	}
	e.controlPlane = e.Node != "" && c.runsAPIServer(e.Cluster, e.Node)

	if isAPIServer(e.Labels) && e.Labels.HasWorld() {
		e.Labels = identity.OutsideAPIServerLabels(e.Addr)
		e.Identity = c.numbers.Of(e.Labels)
		e.Prefix = e.Identity
		c.Index, _ = c.Index.Apply(policy.Events{Added: identity.IdentityMap{e.Identity: e.Labels}})
	}
	return e
}

// runsAPIServer reports whether a node does. An empty name means the local node of the cluster.
func (c *Cluster) runsAPIServer(cluster, node string) bool {
	if node == "" {
		return slices.ContainsFunc(c.world.Hosts, func(h Host) bool {
			return c.world.peerOf(h.Name) == cluster && h.Labels.HasReserved(labels.NameHost) && isAPIServer(h.Labels)
		})
	}
	return slices.Contains(slices.Collect(maps.Values(c.world.APIServers)), node)
}

// indexOn returns Index as a node with or without an API server has it.
func (c *Cluster) indexOn(controlPlane bool) *policy.Index {
	if host, _ := c.Index.Labels(identity.ReservedHost); isAPIServer(host) == controlPlane {
		return c.Index
	}
	x, _ := c.Index.Apply(policy.Events{Added: identity.IdentityMap{identity.ReservedHost: identity.HostLabels(controlPlane)}})
	return x
}

// isServingHost reports whether the end is the own node, and runs an API server.
func (e End) isServingHost() bool {
	return e.Identity == identity.ReservedHost && isAPIServer(e.Labels)
}
