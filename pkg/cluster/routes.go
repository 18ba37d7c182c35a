package cluster

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"github.com/weirnet/weir/pkg/datapath/route"
	"github.com/weirnet/weir/pkg/upkeep"
)

// routeStep renews the plan and maintains the direct routes.
func (c *Cluster) routeStep() upkeep.Step {
	return upkeep.Step{Name: "Routes to other nodes", Topic: upkeep.TopicNetwork, Due: c.outdated, Ensure: c.ensureRoutes,
		Undo: func(context.Context) error {
			ours, _, err := c.cfg.Table.Direct()
			return errors.Join(err, c.prune(ours, nil))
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
func (c *Cluster) ensureRoutes(context.Context) (r upkeep.Result, err error) {
	if err := c.Plan(); err != nil || !c.planned {
		return r, err
	}
	now := map[netip.Prefix]route.Hop{}
	for _, p := range paths(c.nodes) {
		if p.State != Direct {
			continue
		}
		if c.kernel.ours[p.Prefix] != p.hop {
			if err := c.cfg.Table.SetDirect(p.Prefix, p.hop); err != nil {
				p.State, p.Problem = Unreachable, err.Error()
				continue
			}
			if c.routes[p.Prefix] == p.hop {
				r.Note(upkeep.Route, "a route to the pods of another node was removed or changed: %s", p.Prefix)
			}
		}
		now[p.Prefix] = p.hop
	}
	if err := c.prune(c.kernel.ours, now); err != nil {
		return r, err
	}
	c.routes = now
	for _, p := range paths(c.nodes) {
		if p.State != Routed {
			continue
		}
		var ok bool
		if p.Via, ok = route.NextHop(p.Prefix.Addr()); !ok {
			p.State, p.Problem = Unreachable, "there is no route to the prefix"
			if !p.hop.Via.IsValid() {
				p.Problem += ", and the node has no address of that family on a link of this node"
			}
		}
	}
	return r, nil
}

// prune removes the routes to all prefixes that are not wanted.
func (c *Cluster) prune(ours, wanted map[netip.Prefix]route.Hop) error {
	var errs []error
	for p, h := range ours {
		if _, ok := wanted[p]; !ok {
			errs = append(errs, c.cfg.Table.RemoveDirect(p, h))
		}
	}
	return errors.Join(errs...)
}
