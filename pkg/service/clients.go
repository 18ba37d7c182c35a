package service

import (
	"context"
	"errors"
	"log/slog"
	"net/netip"
	"sync/atomic"
	"time"

	"github.com/cilium/statedb"

	"github.com/weirnet/weir/pkg/bpf"
	"github.com/weirnet/weir/pkg/datapath/loader"
	"github.com/weirnet/weir/pkg/datapath/pinned"
	"github.com/weirnet/weir/pkg/datapath/upkeep"
	"github.com/weirnet/weir/pkg/maps/lbmap"
	"github.com/weirnet/weir/pkg/workload/tables"
)

const loadAgain = 10 * time.Minute // after the kernel has refused the programs

// Clients lets policy judge forwarded outside clients by their own addresses; see bpf/lib/clients.h.
// That needs the tunnel. Only Known is safe for concurrent use.
type Clients struct {
	Tunnel    bool // the node has one
	KubeProxy bool // it forwards the clients, so only netfilter has their addresses
	Maps      *pinned.Maps
	Loader    *loader.Loader
	Tables    *tables.Tables
	Log       *slog.Logger

	programs  []bpf.Program // by slot; nil: not loaded
	refusedAt time.Time
	revision  statedb.Revision // of the nodes, when the maps were last written
	written   atomic.Bool      // the maps have all that this node needs
}

// Known reports whether the policies of pods see the addresses of forwarded clients, if all nodes are like this one.
func (c *Clients) Known() bool {
	var table uint32 // for the records; a node that balances no Service has none
	return c.written.Load() && c.Maps.Services.Named()[lbmap.FlowsName].Lookup(uint32(0), &table) == nil
}

// Step maintains the programs, and the list of API servers.
func (c *Clients) Step() upkeep.Step {
	return upkeep.Step{Name: "Addresses of forwarded clients", Ensure: c.ensure}
}

func (c *Clients) ensure(ctx context.Context) (r upkeep.Result, _ error) {
	if c.Tunnel && c.KubeProxy && c.programs == nil && time.Since(c.refusedAt) > loadAgain {
		c.load(ctx)
	}

	txn := c.Tables.DB.ReadTxn()
	revision, _ := c.Tables.NodeNetworks(txn)
	var apiServers []netip.Addr
	for row := range c.Tables.Nodes.All(txn) {
		if row.APIServer {
			apiServers = append(apiServers, row.Addresses...)
		}
	}

	listed, listErr := c.Maps.Forwarding.SetAPIServers(apiServers)
	refilled, fillErr := c.Maps.Forwarding.SetPrograms(c.programs)
	if err := errors.Join(listErr, fillErr); err != nil {
		c.written.Store(false)
		return r, err
	}

	if c.written.Load() && (refilled || (listed && revision == c.revision)) {
		r.Note(upkeep.Program, "the maps of forwarded clients were changed")
	}
	c.revision = revision
	c.written.Store(c.Tunnel && (!c.KubeProxy || c.programs != nil))
	return r, nil
}

// load only logs a refusal. The warning forwarded-clients names the Services for which it matters.
func (c *Clients) load(ctx context.Context) {
	byHook, err := c.Loader.Shared(ctx, loader.Forwarded)
	if err != nil {
		if ctx.Err() == nil {
			c.refusedAt = time.Now()
			c.Log.Warn("Policies cannot see the addresses of kube-proxy's clients; that needs a kernel whose nf_conntrack has BTF", "error", err)
		}
		return
	}

	for _, hook := range loader.Forwarded.Kind.Hooks {
		c.programs = append(c.programs, byHook[hook.Name])
	}
}
