package cell

import (
	"context"
	"fmt"
	"log/slog"
	"net/netip"
	"slices"

	"github.com/cilium/hive/cell"

	"github.com/weirnet/weir/pkg/datapath/pinned"
	"github.com/weirnet/weir/pkg/datapath/upkeep"
	"github.com/weirnet/weir/pkg/endpoint"
	"github.com/weirnet/weir/pkg/endpoint/relabel"
	"github.com/weirnet/weir/pkg/endpoint/restorer"
	"github.com/weirnet/weir/pkg/endpointmanager"
	"github.com/weirnet/weir/pkg/health"
	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/identity/cache"
	"github.com/weirnet/weir/pkg/ipcache"
	"github.com/weirnet/weir/pkg/k8s"
	"github.com/weirnet/weir/pkg/maps/ipcachemap"
	"github.com/weirnet/weir/pkg/node"
	"github.com/weirnet/weir/pkg/node/cluster"
	"github.com/weirnet/weir/pkg/policy/repository"
	"github.com/weirnet/weir/pkg/sharing"
	"github.com/weirnet/weir/pkg/sharing/store"
	"github.com/weirnet/weir/pkg/util/startup"
	"github.com/weirnet/weir/pkg/workload/tables"
)

// Config of the shared store.
type Config struct {
	Node          string
	Pools         []netip.Prefix // of this node's pods
	File          string         // see sharing.Config
	Used          sharing.Used
	PublishedFile string   // see sharing.Config
	Kind          string   // of the store; empty: there is none
	Left          []string // the other kinds in Used
	// Open returns the store of a kind and the source of its entries, without waiting for it.
	Open func(kind string, log *slog.Logger) (store.Store, ipcache.Source, error)

	RequirePrefixes, IgnorePrefixes, Describe bool // see sharing.Config
}

// Module shares identity numbers and the addresses of pods with the other nodes.
func (c Config) Module() startup.Module {
	return startup.Module{
		ID: "sharing", Does: "identity numbers and pods in a shared store",
		Provide: []any{c.newSharing},
		Steps: []startup.Step{
			startup.Do(startup.Store, read, startup.Sources),
			startup.Do("writing to the shared store", write, startup.Endpoints),
			startup.Do("leaving former stores", c.leave, startup.Store),
			startup.Do("moving to shared identity numbers", renumber, startup.Pruned),
		},
	}
}

type needs struct {
	cell.In
	Log        *slog.Logger
	Warnings   *health.Registry
	Tables     *tables.Tables
	Identities *cache.Cache
	Ports      *node.Ports
	Mirror     *k8s.Mirror
}

func (c Config) newSharing(m needs) (*sharing.Sharing, error) {
	if c.Kind == "" {
		return nil, nil
	}
	s, source, err := c.Open(c.Kind, m.Log)
	if err != nil {
		return nil, err
	}
	if inServer, ok := s.(*k8s.Store); ok {
		inServer.FeedPods(m.Mirror)
	}
	if err := c.Used.Add(c.Kind); err != nil { // before the first identity is stored: see keep-local-store
		m.Log.Warn("A later agent with another store will not remove the pods of this node from this one", "error", err)
	}
	return sharing.New(sharing.Config{
		Logger: m.Log, Warnings: m.Warnings, Node: c.Node, Pools: c.Pools, RequirePrefixes: c.RequirePrefixes, IgnorePrefixes: c.IgnorePrefixes, Store: s, Source: source,
		Tables: m.Tables, Identities: m.Identities, Book: m.Ports, OnPods: m.Ports.Changed, File: c.File, PublishedFile: c.PublishedFile,
		Describe: c.Describe,
	}), nil
}

type running struct {
	cell.In
	Log       *slog.Logger
	Start     *startup.Start
	Sharing   *sharing.Sharing
	Maps      *pinned.Maps
	Endpoints *endpointmanager.Manager
	Mover     *relabel.Mover
	Cluster   *cluster.Cluster
	Node      *node.Node
	Found     *restorer.Survey
	Policies  *repository.Repository
	Keeper    *upkeep.Keeper
	Warnings  *health.Registry
}

func read(ctx context.Context, m running) error {
	if m.Sharing == nil {
		return nil
	}
	inKernel := map[netip.Addr]identity.NumericIdentity{}
	err := m.Maps.IPCache.Each(func(p netip.Prefix, e ipcachemap.Entry) {
		if p.IsSingleIP() {
			inKernel[p.Addr()] = identity.NumericIdentity(e.Identity)
		}
	})
	if err != nil {
		return fmt.Errorf("read the ipcache map: %w", err)
	}
	hasPortNames := m.Policies.HasPortNames()
	m.Sharing.Restore(inKernel, func(a netip.Addr) bool {
		isOwn := func(r endpoint.Record) bool { return r.IPv4 == a || r.IPv6 == a } // in chained mode no pool tells
		return hasPortNames && !slices.ContainsFunc(m.Found.Records, isOwn)
	})
	m.Node.ObserveLabels(m.Sharing.PodRelabelled)
	m.Sharing.Observe(func(shared bool) { m.Cluster.SetShared(shared); m.Keeper.Wake() })
	m.Start.Go("following the shared store", func(ctx context.Context) error { m.Sharing.Run(ctx); return nil })
	m.Sharing.AwaitList(ctx)
	return nil
}

func (c Config) leave(_ context.Context, m running) error {
	for _, kind := range c.Left {
		open := func() (store.Store, error) {
			s, _, err := c.Open(kind, m.Log)
			return s, err
		}
		m.Start.Go("leaving the store "+kind, func(ctx context.Context) error { c.Used.Leave(ctx, kind, open, m.Warnings, m.Log); return nil })
	}
	return nil
}

func write(_ context.Context, m running) error {
	if m.Sharing != nil {
		m.Endpoints.Observe(func(e endpointmanager.Event) { m.Sharing.EndpointChanged(e.Old, e.New) })
		m.Start.Go("writing to the shared store", func(ctx context.Context) error { m.Sharing.RunWrites(ctx, m.Endpoints.Rows); return nil })
	}
	return nil
}

func renumber(_ context.Context, m running) error {
	if m.Sharing != nil {
		r := sharing.Renumberer{Renumber: m.Mover.Renumber, InKernel: func() []identity.NumericIdentity { return m.Maps.Identities(m.Log) }}
		m.Start.Go("moving to shared identity numbers", func(ctx context.Context) error { m.Sharing.RunNumbers(ctx, r); return nil })
	}
	return nil
}
