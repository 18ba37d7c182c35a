package cluster

import (
	"context"
	"net/netip"

	"github.com/weirnet/weir/pkg/datapath/ruleset"
	"github.com/weirnet/weir/pkg/datapath/upkeep"
	"github.com/weirnet/weir/pkg/maps/nodemap"
	"github.com/weirnet/weir/pkg/workload"
)

// transport is the way in which packets travel to the pods of other nodes. Its implementations
// hold only settings; what they have written is kept in the Cluster.
type transport interface {
	// path returns the path as it is if nothing speaks against it, and whether the kernel has it already.
	path(row *workload.Node, p Path, own []netip.Addr, k surroundings) (_ Path, hasRoute bool)
	// confirm gives the final state to a path that overlaps with no other.
	confirm(p *Path, k surroundings)
	// overhead returns the most bytes that the transport adds to a packet.
	overhead(nodes []Node, local []netip.Addr) int

	// addRules adds the transport's part of the nftables table, such as the check of sources.
	addRules(c *Cluster, r *ruleset.Rules)
	// seesPods reports whether packets with the sources of pods can reach an address of a node.
	seesPods(n Node, a netip.Addr, k surroundings) bool

	// planBypass notes in the paths whether programs may send their packets straight to an uplink.
	planBypass(nodes []Node, k surroundings)
	// bypassHop returns where programs send the TCP of a path; false: it passes the stack.
	bypassHop(c *Cluster, p *Path) (nodemap.Hop, bool)

	// removeFormer removes the devices of the transport that an earlier agent used.
	removeFormer(c *Cluster) error
	// setUp makes or repairs the devices that the routes need. A failure goes into c.tunnelErr.
	setUp(ctx context.Context, c *Cluster, r *upkeep.Result)
	// routeNodes maintains the routes from pods to the addresses of other nodes.
	routeNodes(c *Cluster, r *upkeep.Result) error
}

func (s Settings) transport() transport {
	switch {
	case s.Encryption.Mode.On():
		return encrypted{vxlan{s}}
	case s.Tunnel.On:
		return vxlan{s}
	}
	return native{s}
}
