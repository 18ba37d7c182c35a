package cluster

import (
	"context"
	"errors"
	"fmt"
	"net/netip"

	"github.com/weirnet/weir/pkg/datapath/ruleset"
	"github.com/weirnet/weir/pkg/datapath/tunnel"
	"github.com/weirnet/weir/pkg/datapath/upkeep"
	"github.com/weirnet/weir/pkg/maps/nodemap"
	"github.com/weirnet/weir/pkg/workload"
)

// vxlan is the transport through the tunnel of tunnel.go.
type vxlan struct{ Settings }

func (t vxlan) path(row *workload.Node, p Path, own []netip.Addr, k surroundings) (Path, bool) {
	p.peer, p.Problem = t.Tunnel.peerOf(row.Addresses, k.local)
	if !p.tunnelled() {
		p.State = Unreachable
		return p, false
	}
	if end := p.peer.Remote(); p.Prefix.Contains(end) { // the outer packets would take the route into the tunnel
		p.State = Unreachable
		p.peer = nodemap.Peer{}
		p.Problem = fmt.Sprintf("it contains %s, the node's end of the tunnel", end)
		return p, false
	}

	p.State = Tunnelled
	p.Via = p.peer.Remote()
	p.hop, p.device = k.hopTo(&workload.Node{Addresses: []netip.Addr{p.Via}}, p.Via.Is4(), own)
	return p, k.peers[p.Prefix].Remote() == p.Via
}

func (vxlan) confirm(p *Path, k surroundings) {
	if _, exists := k.others[p.Prefix]; exists {
		p.State = Unreachable
		p.Via = netip.Addr{}
		p.peer = nodemap.Peer{}
		p.Problem = "another program has a route to the prefix"
	}
}

func (t vxlan) overhead(nodes []Node, local []netip.Addr) int { return t.Tunnel.overhead(nodes, local) }

// addRules lets the packets of other nodes' pods come only through the tunnel.
func (t vxlan) addRules(c *Cluster, r *ruleset.Rules) {
	if !errors.As(c.tunnelErr, &tunnel.OtherDeviceError{}) { // the rules would drop that device's packets
		r.Tunnel = ruleset.Tunnel{
			Device: tunnel.Name,
			Port:   t.Tunnel.Port,
			Mark:   tunnel.Mark,
			Mask:   tunnel.MarkMask,
			Local:  c.kernel.local,
			Nodes:  c.nodeAddresses(),
		}
		r.Tunnel.MTU = c.RouteMTU()
		r.NodeCalls = c.nodeCalls()
	}

	for _, p := range paths(c.nodes) {
		if t.StrictSources && p.OfPods() {
			r.Guarded = append(r.Guarded, p.Prefix)
		}
	}
	if t.StrictSources {
		r.Guarded = append(r.Guarded, c.peerPods...)
	}
}

func (vxlan) seesPods(n Node, a netip.Addr, k surroundings) bool {
	if n.Local {
		return native{}.seesPods(n, a, k)
	}
	return a == firstOf(n.Addresses, a.Is6())
}

func (t vxlan) planBypass(nodes []Node, k surroundings) {
	t.Tunnel.findUplinks(nodes, k.addresses, k.chosen)
	for _, p := range paths(nodes) {
		p.peer.SkipDevice = p.tunnelled() && !t.NodePorts // the node ports' program on the device must translate the answers
	}
}

// bypassHop returns the tunnel's device, which counts as an uplink with one neighbour.
func (vxlan) bypassHop(c *Cluster, p *Path) (nodemap.Hop, bool) {
	if p.State != Tunnelled || c.tunnel == nil {
		return nodemap.Hop{}, false
	}
	h := c.tunnelHop(p.Prefix)
	return nodemap.Hop{IfIndex: h.IfIndex, Via: h.Via, MAC: tunnel.NeighbourMAC(), Tunnel: true}, true
}

func (vxlan) removeFormer(*Cluster) error { return nil }

func (vxlan) setUp(ctx context.Context, c *Cluster, r *upkeep.Result) { c.ensureTunnel(ctx, r) }

func (vxlan) routeNodes(c *Cluster, r *upkeep.Result) error { return c.ensureNodeRoutes(r) }
