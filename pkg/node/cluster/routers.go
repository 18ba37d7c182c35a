package cluster

import (
	"context"
	"fmt"
	"net/netip"
	"slices"

	"github.com/weirnet/weir/pkg/datapath/link"
	"github.com/weirnet/weir/pkg/datapath/route"
	"github.com/weirnet/weir/pkg/datapath/upkeep"
	"github.com/weirnet/weir/pkg/health"
	"github.com/weirnet/weir/pkg/node/routerpod"
)

// codeRouterPod is the code of the warning that a prefix of a router pod is not routed.
const codeRouterPod = "router-pod"

// routerTracker is the Tracker of pkg/node/routerpod.
type routerTracker interface {
	Placements() []routerpod.Placement
	Admit(ctx context.Context, links map[netip.Prefix]int) (repaired bool, err error)
}

// routerPath is the way to a prefix behind a router pod. With a Conflict, it has neither Link nor way.
type routerPath struct {
	routerpod.Placement
	way     *Path  // to the pods of the router's node, which the prefix follows; nil: it is on no other node
	problem string // why it has no route
}

// UseRouterPods is for Weir's own agent, and must be called before Plan.
func (c *Cluster) UseRouterPods(t routerTracker) { c.tracker = t }

func (c *Cluster) placeRouters() []routerpod.Placement {
	if c.tracker == nil {
		return nil
	}
	return c.tracker.Placements()
}

// planRouters refuses the prefixes that collide with this node's own networks, and finds the ways of the others.
func (s Settings) planRouters(placed []routerpod.Placement, nodes []Node, k surroundings) (out []routerPath, err error) {
	if len(placed) > 0 && !s.MultiNode { // look has left them out
		if err := k.readNetworks(); err != nil {
			return nil, err
		}
	}

	all := paths(nodes)
	for _, p := range placed {
		r := routerPath{Placement: p}
		leadsToRouter := func(way *Path) bool {
			return way.node == p.Node && way.OfPods() && way.Prefix.Addr().Is4() == p.Prefix.Addr().Is4()
		}
		if i := slices.IndexFunc(all, leadsToRouter); i >= 0 {
			r.way = all[i]
		}
		if conflict := s.routerConflict(r, k); conflict != "" && p.Conflict == "" {
			r = routerPath{Placement: routerpod.Placement{Grant: p.Grant, Conflict: conflict}}
		}
		out = append(out, r)
	}
	return out, nil
}

func (s Settings) routerConflict(r routerPath, k surroundings) string {
	if !s.hasPool(r.Prefix.Addr().Is6()) {
		return "the pods of this node have no addresses of its family"
	}
	if i := slices.IndexFunc(k.loopback, r.Prefix.Contains); i >= 0 {
		return fmt.Sprintf("it contains the address %s of this node", k.loopback[i])
	}
	if conflict := k.conflict(r.Prefix); conflict != "" {
		return conflict
	}
	if _, exists := k.others[r.Prefix]; exists && (r.Link != 0 || r.tunnelled()) {
		return "another program has a route to it"
	}
	return ""
}

func (r routerPath) tunnelled() bool { return r.way != nil && r.way.tunnelled() }

// readNetworks reads the node's addresses and default routes.
func (k *surroundings) readNetworks() (err error) {
	if k.addresses, err = link.Addresses(); err == nil {
		k.defaults, err = route.Defaults()
	}
	if err == nil {
		k.loopback, err = link.LoopbackAddresses()
	}
	return err
}

// addRouterRoutes writes the routes of the prefixes, and adds them to those to other nodes.
func (c *Cluster) addRouterRoutes(routes map[netip.Prefix]route.Hop, result *upkeep.Result) {
	for i, r := range c.routers {
		var hop route.Hop
		switch _, foreign := c.kernel.others[r.Prefix]; {
		case r.Link != 0 && r.Prefix.Addr().Is4(): // any gateway will do, because the link's program writes the MACs
			hop = route.Hop{Via: link.Gateway4(), IfIndex: r.Link}
		case r.Link != 0:
			hop = route.Hop{Via: link.Gateway6(), IfIndex: r.Link}
		case r.way != nil && !foreign:
			hop = routes[r.way.Prefix]
		}
		if !hop.Via.IsValid() {
			continue
		}

		if err := setRoute(c.cfg.Table, r.Prefix, hop, c.kernel.ours, c.routes, result); err != nil {
			c.routers[i].problem = err.Error()
			continue
		}
		routes[r.Prefix] = hop
	}
}

// addRouters lets the tunnel carry the prefixes as it carries those of pods.
func (t *openTunnel) addRouters(routers []routerPath) {
	for _, r := range routers {
		if r.Link != 0 {
			t.sources = append(t.sources, r.Prefix)
		} else if r.tunnelled() {
			t.peers[r.Prefix] = r.way.peer
		}
	}
}

// routerStep tells the data plane the prefixes of local routers. The step for the routes has planned them.
func (c *Cluster) routerStep() upkeep.Step {
	ensure := func(ctx context.Context) (result upkeep.Result, _ error) {
		if c.tracker == nil || !c.planned {
			return result, nil
		}

		links := map[netip.Prefix]int{}
		for _, r := range c.routers {
			if r.Link != 0 {
				links[r.Prefix] = r.Link
			}
			if why := r.Conflict + r.problem; why != "" {
				result.Warnings = append(result.Warnings, health.Warning{
					Code:    codeRouterPod,
					Subject: r.Prefix.String(),
					Breaks:  health.BreaksPods,
					Text:    fmt.Sprintf("the prefix %s of the router %s/%s is not routed: %s", r.Prefix, r.Namespace, r.Name, why),
					Next:    "remove the cause, or change the prefix in the setting router-pods",
				})
			}
		}

		repaired, err := c.tracker.Admit(ctx, links)
		if repaired {
			result.Note(upkeep.Route, "a map of router pods was changed")
		}
		if err != nil { // not an error of the step, which would keep the agent from starting
			result.Warnings = append(result.Warnings, health.Warning{
				Code:   codeRouterPod,
				Breaks: health.BreaksPods,
				Text:   "the data plane lacks the current router pods: " + err.Error(),
				Next:   "remove the cause; the agent tries again by itself",
			})
		}
		return result, nil
	}
	return upkeep.Step{Name: "Router pods", Codes: []string{codeRouterPod}, Ensure: ensure}
}
