package cluster

import (
	"context"
	"fmt"
	"net/netip"
	"slices"

	"github.com/weirnet/weir/pkg/datapath/link"
	"github.com/weirnet/weir/pkg/datapath/ruleset"
	"github.com/weirnet/weir/pkg/datapath/upkeep"
	"github.com/weirnet/weir/pkg/maps/nodemap"
	"github.com/weirnet/weir/pkg/workload"
)

// native is the transport of a network that carries the addresses of pods. A single node has it too.
type native struct{ Settings }

func (native) path(row *workload.Node, p Path, own []netip.Addr, k surroundings) (Path, bool) {
	p.State = Routed
	p.hop, p.device = k.hopTo(row, p.Prefix.Addr().Is4(), own)
	return p, p.hop.Via.IsValid() && (k.ours[p.Prefix].Via == p.hop.Via || k.others[p.Prefix].Via == p.hop.Via)
}

func (t native) confirm(p *Path, k surroundings) {
	switch other, exists := k.others[p.Prefix]; {
	case !t.DirectRoutes || !p.hop.Via.IsValid():
	case !exists:
		p.State = Direct
		p.Via = p.hop.Via
	case other.Via != p.hop.Via:
		p.State = Unreachable
		p.Problem = fmt.Sprintf("another program has a route to the prefix that does not lead to %s", p.hop.Via)
	}
}

func (native) overhead([]Node, []netip.Addr) int { return 0 }

// addRules ties the prefix of each neighbour to its MACs.
func (t native) addRules(c *Cluster, r *ruleset.Rules) {
	if !t.checksMACs() {
		return
	}

	for _, p := range paths(c.nodes) {
		n, ok := p.neighbour()
		if !ok {
			continue
		}
		r.Guarded = append(r.Guarded, p.Prefix)
		if mac := c.macs[n]; !mac.IsZero() {
			r.Owners = append(r.Owners, ruleset.Owner{Prefix: p.Prefix, IfIndex: n.IfIndex, MAC: mac})
		}
	}

	for _, n := range c.nodes {
		for _, p := range n.Paths { // nobody may send for a replaced node, whose pods may still have identities
			if len(n.Addresses) == 0 && n.Silent && (p.State == Routed || p.State == Unreachable) {
				r.Guarded = append(r.Guarded, p.Prefix)
			}
		}
	}

	c.addSenders(r)
}

// seesPods leaves out an external address, which may be a cloud's NAT, unless it is on a link of this node.
func (native) seesPods(n Node, a netip.Addr, k surroundings) bool {
	return !slices.Contains(n.External, a) ||
		slices.ContainsFunc(k.addresses, func(own link.Address) bool { return own.Network.Contains(a) })
}

func (native) planBypass([]Node, surroundings) {}

// bypassHop returns a neighbour that Weir routes to, once its MAC is known.
func (native) bypassHop(c *Cluster, p *Path) (nodemap.Hop, bool) {
	n, ok := p.neighbour()
	return nodemap.Hop{IfIndex: n.IfIndex, Via: n.Addr, MAC: c.macs[n]}, ok && p.State == Direct && !c.macs[n].IsZero()
}

func (native) removeFormer(c *Cluster) error {
	if err := c.removeTunnel(); err != nil {
		return err
	}
	_, err := c.overlay.Peers.Replace(nil)
	return err
}

func (native) setUp(context.Context, *Cluster, *upkeep.Result) {}

func (native) routeNodes(*Cluster, *upkeep.Result) error { return nil }
