package cluster

import (
	"net/netip"

	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/ipcache"
	"github.com/weirnet/weir/pkg/workload"
)

// PeerPodCIDRs returns the pod ranges of the other clusters of the mesh. It may be called from any goroutine.
func (c *Cluster) PeerPodCIDRs() []netip.Prefix {
	if c.tables == nil {
		return nil
	}
	return c.tables.PeerPodCIDRs(c.tables.DB.ReadTxn())
}

// identifyPeers gives the pod ranges of peers the identity unknown-peer-pod. The two addresses of a
// prefix that belong to its node stay world: as remote-node they would pass the rules for this
// cluster, and as pods an outside client would pass those for the mesh.
func (c *Cluster) identifyPeers(out map[netip.Prefix]ipcache.Metadata) {
	for _, p := range c.peerPods {
		out[p] = ipcache.Metadata{Identity: identity.ReservedUnknownPeerPod}
	}

	for _, p := range paths(c.nodes) {
		gateway, ok := workload.ReservedGateway(p.Prefix)
		if !ok || !p.ofPeer || !p.OfPods() {
			continue
		}
		source, _ := workload.OutsideSource(p.Prefix)
		world := ipcache.Metadata{Identity: ipcache.WorldOf(gateway)}
		out[netip.PrefixFrom(gateway, gateway.BitLen())] = world
		world.Forwarded = c.cfg.NodePorts || c.cfg.KubeProxy // otherwise no policy has lines for it
		out[netip.PrefixFrom(source, source.BitLen())] = world
	}
}

// peerEnds returns the ends of the tunnel that are in other clusters.
func peerEnds(nodes []Node) map[netip.Addr]bool {
	ends := map[netip.Addr]bool{}
	for _, p := range paths(nodes) {
		if p.ofPeer && p.tunnelled() {
			ends[p.peer.Remote()] = true
		}
	}
	return ends
}
