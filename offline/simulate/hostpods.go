package simulate

import (
	"fmt"

	"github.com/weirnet/weir/pkg/identity"
)

// Seen is a peer as an agent on a node tells it: a node is the host to its own pods,
// and a remote node to all others. An empty node leaves the peer as it is.
func Seen(peer End, node string) End {
	if peer.Pod || peer.Node == "" || node == "" {
		return peer
	}
	if peer.Node != node {
		return asRemoteNode(peer)
	}
	peer.Identity, peer.Labels = identity.ReservedHost, identity.HostLabels(peer.controlPlane)
	return peer
}

// seenBy is like Seen, for an end that may be a node: to a node, every other one is remote.
func (c *Cluster) seenBy(peer, subject End) End {
	if c.judges(subject) && c.world.isStranger(peer, subject.Cluster) {
		return c.asStranger(peer)
	}
	if !subject.Pod && c.judges(subject) && peer.Identity == identity.ReservedHost && peer.Name != subject.Name {
		return asRemoteNode(peer)
	}
	return Seen(peer, subject.Node)
}

func asRemoteNode(e End) End {
	if e.Identity = identity.ReservedRemoteNode; e.serves {
		e.Identity = identity.ReservedKubeAPIServer
	}
	e.Labels, _ = identity.LabelsOfReserved(e.Identity)
	return e
}

// addHostPod makes ends of a pod in the network of its node. Its addresses may be
// those of the API server.
func (c *Cluster) addHostPod(p HostPod) error {
	_, named := c.byName[p.Name]
	if _, twice := c.hostPods[p.Name]; twice || named {
		return fmt.Errorf("there are two objects named %s; rename one of them", p.Name)
	}
	var ends []End
	for _, a := range p.Addrs {
		if e, ok := c.ends[a.Unmap()]; ok && !e.Pod && (!e.Labels.HasWorld() || isAPIServer(e.Labels)) {
			ends = append(ends, *e)
		}
	}
	if len(ends) == 0 {
		ends = append(ends, c.byName[p.Host]...)
	}
	for i := range ends {
		ends[i].HostPod, ends[i].NamedPorts = p.Name, p.NamedPorts
	}
	c.hostPods[p.Name] = ends
	return nil
}

// HostPod returns an end per address of a pod in the network of its node; false if
// there is none of that name.
func (c *Cluster) HostPod(name string) ([]End, bool) {
	ends, ok := c.hostPods[name]
	return ends, ok
}

// HostPods are the names of the pods in the network of their node, in the order of
// the world.
func (c *Cluster) HostPods() []string {
	out := make([]string, len(c.world.HostPods))
	for i, p := range c.world.HostPods {
		out[i] = p.Name
	}
	return out
}

// Ended are the names of pods that have run to their end: nobody's, or another's.
func (c *Cluster) Ended() []string { return c.world.Ended }
