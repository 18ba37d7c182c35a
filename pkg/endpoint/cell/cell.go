package cell

import (
	"context"
	"log/slog"
	"net/netip"
	"path/filepath"

	"github.com/cilium/hive/cell"

	"github.com/weirnet/weir/pkg/chained"
	"github.com/weirnet/weir/pkg/datapath/orchestrator"
	"github.com/weirnet/weir/pkg/datapath/pinned"
	"github.com/weirnet/weir/pkg/datapath/upkeep"
	"github.com/weirnet/weir/pkg/egress/router"
	"github.com/weirnet/weir/pkg/endpoint"
	"github.com/weirnet/weir/pkg/endpoint/creator"
	"github.com/weirnet/weir/pkg/endpoint/metadata"
	"github.com/weirnet/weir/pkg/endpoint/regenerator"
	"github.com/weirnet/weir/pkg/endpoint/relabel"
	"github.com/weirnet/weir/pkg/endpoint/repair"
	"github.com/weirnet/weir/pkg/endpoint/restorer"
	"github.com/weirnet/weir/pkg/endpointmanager"
	"github.com/weirnet/weir/pkg/health"
	"github.com/weirnet/weir/pkg/identity/cache"
	"github.com/weirnet/weir/pkg/ipam"
	"github.com/weirnet/weir/pkg/ipcache"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/node"
	"github.com/weirnet/weir/pkg/policy/repository"
	"github.com/weirnet/weir/pkg/sharing"
	"github.com/weirnet/weir/pkg/source/ingest"
	"github.com/weirnet/weir/pkg/util/startup"
	"github.com/weirnet/weir/pkg/workload/tables"
)

// Config of the endpoints.
type Config struct {
	StateDir, DataDir string
	Boot              string // of the node
	Parallel          int    // builds at the same time
	RouteTable        int
	IPv4, IPv6        bool           // families that pods get
	Labels            *labels.Filter // that make identities
	Cluster           string
	Namespace         string // for containers whose runtime gives no namespace
	TCX               bool   // use TCX for the programs of pods, once no pods start or stop

	PurgeHost func([]netip.Addr) error // as Host in regenerator.Conntrack

	Chained chained.Settings
}

// Module makes, builds, restores and removes the endpoints of this node. Nothing is built
// before all restored ones are registered.
func (c Config) Module() startup.Module {
	m := startup.Module{
		ID: "endpoint", Does: "endpoints of this node",
		Provide: []any{
			c.newSurvey, c.newMetadata, c.newQueue, c.newPurger, c.newBuilder, c.newManager, newCreator, newAttachments, newCounters, newBefore, c.newMover,
		},
		Invoke: []any{tellManager, hearManager, c.addRepairs, func(p *ingest.Pipeline, m *relabel.Mover) { p.SetIdentities(m) }},
		Steps: []startup.Step{
			startup.Do(startup.Endpoints, c.restore, startup.Sources, startup.Names, startup.Ports, startup.Datapath),
			startup.Do(startup.Builds, func(_ context.Context, r *regenerator.Regenerator) error { r.Start(); return nil }, startup.Frontends),
			startup.Loop("removing endpoints without a link", func(ctx context.Context, m *endpointmanager.Manager) error { m.RunSweeps(ctx, 0); return nil }, startup.Requests),
			startup.Loop("changing the labels that count", func(ctx context.Context, m *relabel.Mover) error { m.Run(ctx); return nil }, startup.Builds),
			startup.Loop("counting connections", sweepFlows, startup.Requests),
			startup.Do(startup.CaughtUp, catchUp, startup.Builds, startup.Host),
			startup.Do(startup.Waited, wait, startup.Requests),
		},
	}
	if c.Chained.On {
		return c.withForeignLinks(m)
	}
	return c.withOwnLinks(m)
}

func (c Config) addRepairs(k *upkeep.Keeper, w *health.Registry, m *endpointmanager.Manager, b *regenerator.Regenerator, o *orchestrator.Orchestrator, maps *pinned.Maps, owner regenerator.Owner) {
	r := &repair.Repairer{Warnings: w, Endpoints: m, Builder: b, Datapath: regenerator.Datapath{Orchestrator: o}, Owner: owner, Maps: maps}
	k.AddRepairs(r.Steps()...)
}

type swept struct {
	cell.In
	Log      *slog.Logger
	Purger   *regenerator.Purger
	Counters *endpointmanager.Counters
	Leases   *ipam.PodLeases
}

// sweepFlows removes expired connections, at the pace that the tables need.
func sweepFlows(ctx context.Context, m swept) error {
	m.Purger.RunSweeps(ctx, m.Log, m.Counters.Sweep, func(a netip.Addr) bool { return m.Leases.User(a) != 0 })
	return nil
}

type moved struct {
	cell.In
	Endpoints *endpointmanager.Manager
	Leases    *ipam.PodLeases
}

func (c Config) move(ctx context.Context, m moved) error {
	m.Endpoints.RunMoves(ctx, c.TCX, m.Leases.Adding)
	return nil
}

// newMetadata tells what a pod's object says of its endpoint.
func (c Config) newMetadata(rows *tables.Tables, pipeline *ingest.Pipeline, log *slog.Logger) *metadata.Resolver {
	return metadata.New(log, rows, c.Labels, c.Cluster).InNamespace(c.Namespace).Admit(admission(pipeline))
}

type mover struct {
	cell.In
	Log        *slog.Logger
	Found      *restorer.Survey
	Endpoints  *endpointmanager.Manager
	Local      *metadata.Resolver
	Remote     *node.Node
	Ports      *node.Ports
	Identities *cache.Cache
	Addresses  *ipcache.IPCache
	Policies   *repository.Repository
}

func (c Config) newMover(m mover) *relabel.Mover {
	return relabel.New(relabel.Config{
		Logger: m.Log, Filter: c.Labels, Found: m.Found, Endpoints: m.Endpoints, Local: m.Local, Remote: m.Remote, Ports: m.Ports,
		Identities: m.Identities, Addresses: m.Addresses, Policies: m.Policies,
	})
}

func (c Config) newQueue(lc cell.Lifecycle) *endpoint.BuildQueue {
	q := endpoint.NewBuildQueue(c.Parallel)
	lc.Append(cell.Hook{OnStop: func(cell.HookContext) error { q.Close(); return nil }})
	return q
}

type builder struct {
	cell.In
	Log      *slog.Logger
	Queue    *endpoint.BuildQueue
	Policies *repository.Repository
	Pipeline *ingest.Pipeline
	Maps     *pinned.Maps
	Datapath *orchestrator.Orchestrator
	Proxy    endpoint.Redirector
	Names    endpoint.NameRefresher
	IPCache  *ipcache.IPCache
	Owner    regenerator.Owner
	Purger   *regenerator.Purger
	Egress   *router.Router // nil: the egress gateway is off
}

func (c Config) newPurger(maps *pinned.Maps) *regenerator.Purger {
	return regenerator.NewPurger(maps, c.PurgeHost)
}

func (c Config) newBuilder(m builder) *regenerator.Regenerator {
	cfg := regenerator.Config{
		Logger: m.Log, Queue: m.Queue, Redirects: m.Proxy, Names: m.Names,
		Policy: resolver{m.Policies, m.Pipeline}, Slots: m.Maps.Slots, Words: m.Maps.Config, Endpoints: m.Maps.LXC,
		Datapath: regenerator.Datapath{Orchestrator: m.Datapath}, Addresses: m.IPCache, Connector: m.Owner,
		Conntrack: m.Purger,
	}
	if m.Egress != nil {
		cfg.Egress = m.Egress
	}
	return regenerator.New(cfg)
}

type manager struct {
	cell.In
	Lifecycle  cell.Lifecycle
	Log        *slog.Logger
	Maps       *pinned.Maps
	Builder    *regenerator.Regenerator
	Metadata   *metadata.Resolver
	Settings   *endpoint.SettingsBook
	Queue      *endpoint.BuildQueue
	Identities *cache.Cache
	Policies   *repository.Repository
	Found      *restorer.Survey
	Sharing    *sharing.Sharing
	Owner      regenerator.Owner
}

func (c Config) newManager(m manager) *endpointmanager.Manager {
	each := endpoint.Config{Logger: m.Log, StateDir: filepath.Join(c.StateDir, "endpoints"), BootID: c.Boot, Settings: m.Settings, Queue: m.Queue, Identities: m.Identities}
	each.AnnouncePorts = announcePorts(m.Policies, m.Found)
	if m.Sharing != nil {
		each.Identities = m.Sharing.Identities()
	}
	out := endpointmanager.New(endpointmanager.Config{Logger: m.Log, Links: m.Owner, Remover: m.Builder, Metadata: m.Metadata, Endpoint: each})
	m.Lifecycle.Append(cell.Hook{OnStop: func(cell.HookContext) error {
		m.Builder.Close()
		out.Close()
		return nil
	}})
	return out
}

func newCreator(m *endpointmanager.Manager, r *metadata.Resolver, s *sharing.Sharing, log *slog.Logger) *creator.Creator {
	c := creator.New(log, m, r)
	if s != nil {
		c.SetPublisher(s)
	}
	return c
}

func newAttachments(c *creator.Creator, m *endpointmanager.Manager, leases *ipam.PodLeases, owner regenerator.Owner) *creator.Attachments {
	a := creator.NewAttachments(c, m, leases)
	a.SetOwner(owner)
	return a
}

func newCounters(maps *pinned.Maps, leases *ipam.PodLeases) *endpointmanager.Counters {
	return endpointmanager.NewCounters(maps, func(addr netip.Addr) (uint16, bool) {
		id := leases.User(addr)
		return id, id != 0
	})
}
