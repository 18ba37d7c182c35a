package cluster

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"github.com/weirnet/weir/pkg/datapath/route"
	"github.com/weirnet/weir/pkg/datapath/upkeep"
)

// routeStep renews the plan and maintains the routes, with the tunnel that they need.
func (c *Cluster) routeStep() upkeep.Step {
	return upkeep.Step{Name: "Routes to other nodes", Topic: upkeep.TopicNetwork,
		Ensure: func(ctx context.Context) (upkeep.Result, error) { return c.ensureRoutes(ctx, c.look) },
		Update: func(ctx context.Context) (upkeep.Result, error) { return c.ensureRoutes(ctx, c.recall) },
		Due:    func() bool { return c.outdated() || c.routesInDoubt() },
		Undo: func(context.Context) error {
			ours, _, err := c.cfg.Table.Direct()
			return errors.Join(err, prune(c.cfg.Table, ours, nil))
		},
		List: func(context.Context) (out []string, err error) {
			ours, _, err := c.cfg.Table.Direct()
			for p, h := range ours {
				out = append(out, fmt.Sprintf("route to %s via %s", p, h.Via))
			}
			slices.Sort(out)
			return out, err
		}}
}

// ensureRoutes writes new routes before it removes old ones. A route that the kernel refuses
// makes only its own prefix unreachable.
func (c *Cluster) ensureRoutes(ctx context.Context, look func() (surroundings, error)) (r upkeep.Result, err error) {
	transport := c.cfg.transport()
	if c.routes == nil && c.synced() {
		if err := transport.removeFormer(c); err != nil {
			return r, err
		}
	}
	if err := c.planBy(look); err != nil || !c.planned {
		return r, err
	}
	transport.setUp(ctx, c, &r)
	if c.removeLeftover() { // its routes have gone with it
		if err := c.Plan(); err != nil {
			return r, err
		}
		transport.setUp(ctx, c, &r)
	}
	now := map[netip.Prefix]route.Hop{}
	for _, p := range paths(c.nodes) {
		hop := p.hop
		switch {
		case p.State == Tunnelled && c.tunnel == nil:
			p.State, p.Problem = Unreachable, "the tunnel is down"
			continue
		case p.State == Tunnelled:
			hop = c.tunnelHop(p.Prefix)
		case p.State != Direct:
			continue
		}
		if err := setRoute(c.cfg.Table, p.Prefix, hop, c.kernel.ours, c.routes, &r); err != nil {
			p.State, p.Problem = Unreachable, err.Error()
			continue
		}
		now[p.Prefix] = hop
	}
	c.addRouterRoutes(now, &r)
	err = c.addErrorRoute(now, &r)
	if c.tunnelErr == nil { // a tunnel of an earlier agent may still work
		err = errors.Join(err, prune(c.cfg.Table, c.kernel.ours, now), transport.routeNodes(c, &r))
	}
	if err != nil {
		return r, err
	}
	c.routes, c.routedBy = now, c.tunnel.device()
	defer c.kernel.chosen.Close()
	for _, p := range paths(c.nodes) {
		p.checkRoute(c.kernel.chosen)
	}
	return r, nil
}

// checkRoute looks for the route of another program that the path needs.
func (p *Path) checkRoute(routes *route.Finder) {
	var ok bool
	switch p.State {
	case Tunnelled:
		if _, ok = routes.NextHop(p.Via); !ok {
			p.State, p.Problem = Unreachable, fmt.Sprintf("there is no route to %s", p.Via)
		}
	case Routed:
		if p.Via, ok = routes.NextHop(p.Prefix.Addr()); !ok {
			p.State, p.Problem = Unreachable, "there is no route to the prefix"
			if !p.hop.Via.IsValid() {
				p.Problem += ", and the node has no address of that family on a link of this node"
			}
		}
	}
}

// setRoute writes a route unless the kernel has it. written has the routes of the last check.
func setRoute(t route.Table, p netip.Prefix, h route.Hop, kernel, written map[netip.Prefix]route.Hop, r *upkeep.Result) error {
	if kernel[p] == h {
		return nil
	}
	err := t.SetDirect(p, h)
	if err == nil && written[p] == h {
		r.Note(upkeep.Route, "a route to the pods of another node was removed or changed: %s", p)
	}
	return err
}

// prune removes the routes to all prefixes that are not wanted.
func prune(t route.Table, ours, wanted map[netip.Prefix]route.Hop) error {
	var errs []error
	for p, h := range ours {
		if _, ok := wanted[p]; !ok {
			errs = append(errs, t.RemoveDirect(p, h))
		}
	}
	return errors.Join(errs...)
}
