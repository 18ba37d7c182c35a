package cluster

import (
	"cmp"
	"context"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cilium/statedb"

	"github.com/weirnet/weir/pkg/datapath/ruleset"
	"github.com/weirnet/weir/pkg/datapath/upkeep"
	"github.com/weirnet/weir/pkg/util/wait"
	"github.com/weirnet/weir/pkg/workload"
)

const publishTimeout = 10 * time.Second

// BootExchange holds, for each node with an agent, the last boot in which that agent has written its nftables table.
type BootExchange interface {
	Publish(ctx context.Context, boot string) error
	// Watch reports all boots by node, at first and after each change, until ctx ends. An empty one is not known.
	Watch(ctx context.Context, report func(map[string]string, error))
}

// guards knows which nodes of a chained cluster have had no agent since their boot. Their kube-proxy
// forwards outside clients under the node's address, and nothing there lowers the TTL.
type guards struct {
	exchange BootExchange
	due      chan struct{}                     // ExchangeBoots may have work
	ownBoot  atomic.Pointer[string]            // nil: the table is not written yet
	isNeeded atomic.Bool                       // a local pod is a backend for outside clients
	boots    atomic.Pointer[map[string]string] // nil: not read yet
	hasAny   atomic.Bool                       // some node is unguarded

	// Used by the steps.
	isUnguarded map[string]bool // by node
	unguarded   []netip.Addr
	exposed     []workload.Frontend
	revision    statedb.Revision // of the Services from which exposed derives
}

// UseBoots must be called before the steps run. Without it, all nodes count as guarded.
func (c *Cluster) UseBoots(e BootExchange) {
	c.guards = &guards{exchange: e, due: make(chan struct{}, 1)}
}

// ExchangeBoots publishes this node's boot until ctx ends. It reads those of the others only once it needs them,
// because that watch costs the API server much in a large cluster. It calls changed when the steps must run.
func (c *Cluster) ExchangeBoots(ctx context.Context, changed func()) {
	g := c.guards
	if g == nil {
		return
	}

	var watching sync.WaitGroup
	defer watching.Wait()
	watch := sync.OnceFunc(func() {
		watching.Go(func() {
			g.exchange.Watch(ctx, func(boots map[string]string, err error) {
				if err == nil {
					g.boots.Store(&boots)
					changed()
				}
			})
		})
	})

	for published := ""; ; {
		select {
		case <-ctx.Done():
			return
		case <-g.due:
		}

		if g.isNeeded.Load() {
			watch()
		}
		if boot := g.ownBoot.Load(); boot != nil && *boot != published && g.publish(ctx, *boot) == nil { // each check tries again
			published = *boot
		}
	}
}

func (g *guards) publish(ctx context.Context, boot string) error {
	ctx, cancel := context.WithTimeout(ctx, publishTimeout)
	defer cancel()
	return g.exchange.Publish(ctx, boot)
}

// bootOf takes the kubelet's word also for the own node, because a container may see another ID than its host.
func bootOf(n *workload.Node) string { return cmp.Or(n.Boot, "unknown") }

// unguardedStep finds the unguarded nodes for the table's step, which must follow.
func (c *Cluster) unguardedStep() upkeep.Step {
	return upkeep.Step{Name: "Nodes without an agent", Ensure: func(ctx context.Context) (r upkeep.Result, _ error) {
		g := c.guards
		if g == nil || !c.planned || !c.cfg.Chained.EnforcesAny() {
			return r, nil
		}

		c.findExposed()
		g.isNeeded.Store(len(g.exposed) > 0)
		if boots := g.boots.Load(); boots != nil {
			g.judgeNodes(c.Nodes(), *boots)
		} else if c.table == nil { // what the last agent has closed stays closed
			g.unguarded = ruleset.UnguardedNodes(ctx)
		}
		g.hasAny.Store(len(g.unguarded) > 0)
		return r, nil
	}}
}

// bootStep follows the table's step, and lets ExchangeBoots tell the other nodes that this one is guarded.
func (c *Cluster) bootStep() upkeep.Step {
	return upkeep.Step{Name: "Boot of the node", Ensure: func(context.Context) (r upkeep.Result, _ error) {
		if c.guards == nil {
			return r, nil
		}

		nodes := c.Nodes()
		if i := slices.IndexFunc(nodes, func(n Node) bool { return n.Local }); i >= 0 && c.table != nil {
			c.guards.ownBoot.Store(new(bootOf(nodes[i].Node)))
		}
		wait.Signal(c.guards.due)
		return r, nil
	}}
}

// judgeNodes keeps the verdict of a node whose boot is not known, so a lost WeirNode changes nothing.
// A WeirNode that has had no boot from the start is that of an older agent.
func (g *guards) judgeNodes(nodes []Node, boots map[string]string) {
	verdicts := make(map[string]bool, len(nodes))
	g.unguarded = nil
	for _, n := range nodes {
		boot, hasAgent := boots[n.Name]
		isUnguarded, isJudged := g.isUnguarded[n.Name]
		switch {
		case boot != "":
			isUnguarded = boot != bootOf(n.Node)
		case !isJudged:
			isUnguarded = !hasAgent
		}
		verdicts[n.Name] = isUnguarded

		if isUnguarded && !n.Local {
			g.unguarded = append(g.unguarded, slices.Concat(n.Addresses, n.Tunnels)...)
			for _, p := range n.PodCIDRs { // see foreignIdentities
				g.unguarded = append(g.unguarded, p.Addr(), workload.DefaultGateway(p))
			}
		}
	}

	slices.SortFunc(g.unguarded, netip.Addr.Compare)
	g.unguarded = slices.Compact(g.unguarded)
	g.isUnguarded = verdicts
}

// findExposed lists the ports of local pods to which other nodes forward outside clients.
// Only these distrust an unguarded node, so its API server still reaches the webhooks that its agent may need.
func (c *Cluster) findExposed() {
	g, txn := c.guards, c.tables.DB.ReadTxn()
	local, found := c.tables.LocalNode(txn)
	revision := c.tables.Services.Revision(txn)
	if !found || revision == g.revision {
		return
	}

	g.revision, g.exposed = revision, nil
	for s := range c.tables.Services.All(txn) {
		if s.Exposure == nil || s.Exposure.LocalOnly {
			continue
		}
		for _, slice := range s.Slices {
			g.exposed = append(g.exposed, backendsOn(local.Name, slice)...)
		}
	}
	slices.SortFunc(g.exposed, workload.Frontend.Compare)
	g.exposed = slices.Compact(g.exposed)
}

// backendsOn returns the ports of the endpoints that may be on a node.
func backendsOn(node string, slice *workload.EndpointSlice) (out []workload.Frontend) {
	for _, e := range slice.Endpoints {
		if e.Node != "" && e.Node != node {
			continue
		}
		for _, p := range slice.Ports {
			out = append(out, workload.Frontend{Addr: netip.AddrPortFrom(e.Addr, p.Port), Proto: p.Proto})
		}
	}
	return out
}
