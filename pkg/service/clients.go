package service

import (
	"context"
	"errors"
	"net/netip"
	"sync/atomic"

	"github.com/cilium/statedb"

	"github.com/weirnet/weir/pkg/bpf"
	"github.com/weirnet/weir/pkg/datapath/loader"
	"github.com/weirnet/weir/pkg/datapath/pinned"
	"github.com/weirnet/weir/pkg/datapath/upkeep"
	"github.com/weirnet/weir/pkg/maps/lbmap"
	"github.com/weirnet/weir/pkg/workload/tables"
)

// Clients lets policy judge forwarded outside clients by their own addresses; see bpf/lib/clients.h.
// That needs the tunnel. Only Known is safe for concurrent use.
type Clients struct {
	Tunnel    bool // the node has one
	KubeProxy bool // it forwards the clients, so only netfilter has their addresses
	Maps      *pinned.Maps
	Programs  *loader.Optional // of loader.Forwarded
	Tables    *tables.Tables

	revision statedb.Revision // of the nodes, when the maps were last written
	written  atomic.Bool      // the maps have all that this node needs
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
	var programs []bpf.Program
	if c.Tunnel && c.KubeProxy {
		programs, _ = c.Programs.Programs(ctx) // the warning forwarded-clients names the Services for which a refusal matters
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
	refilled, fillErr := c.Maps.Forwarding.SetPrograms(programs)
	if err := errors.Join(listErr, fillErr); err != nil {
		c.written.Store(false)
		return r, err
	}

	if c.written.Load() && (refilled || (listed && revision == c.revision)) {
		r.Note(upkeep.Program, "the maps of forwarded clients were changed")
	}
	c.revision = revision
	c.written.Store(c.Tunnel && (!c.KubeProxy || programs != nil))
	return r, nil
}
