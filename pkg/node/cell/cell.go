package cell

import (
	"cmp"
	"context"
	"log/slog"
	"net/netip"
	"path/filepath"
	"slices"
	"time"

	"github.com/cilium/hive/cell"

	"github.com/weirnet/weir/pkg/datapath/attach"
	"github.com/weirnet/weir/pkg/datapath/filter"
	"github.com/weirnet/weir/pkg/datapath/loader"
	"github.com/weirnet/weir/pkg/datapath/orchestrator"
	"github.com/weirnet/weir/pkg/datapath/pinned"
	"github.com/weirnet/weir/pkg/datapath/route"
	"github.com/weirnet/weir/pkg/datapath/upkeep"
	"github.com/weirnet/weir/pkg/encryption"
	"github.com/weirnet/weir/pkg/endpoint"
	"github.com/weirnet/weir/pkg/endpoint/restorer"
	"github.com/weirnet/weir/pkg/endpointmanager"
	"github.com/weirnet/weir/pkg/health"
	"github.com/weirnet/weir/pkg/identity/cache"
	"github.com/weirnet/weir/pkg/ipam"
	"github.com/weirnet/weir/pkg/ipcache"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/maps/ctmap"
	"github.com/weirnet/weir/pkg/node"
	"github.com/weirnet/weir/pkg/node/cluster"
	"github.com/weirnet/weir/pkg/node/outside"
	"github.com/weirnet/weir/pkg/node/routerpod"
	"github.com/weirnet/weir/pkg/policy/repository"
	"github.com/weirnet/weir/pkg/service/standin/follower"
	"github.com/weirnet/weir/pkg/source/ingest"
	"github.com/weirnet/weir/pkg/util/startup"
	"github.com/weirnet/weir/pkg/workload"
	"github.com/weirnet/weir/pkg/workload/tables"
)

// Config of the node.
type Config struct {
	Name, Cluster string
	Labels        *labels.Filter // that make identities
	StateDir      string
	DataDir       string
	Boot          string // of the node
	IPv4, IPv6    upkeep.Pool
	RouteTable    int
	LeaseExpiry   time.Duration
	Check         time.Duration // how often the agent checks its settings on the node
	DatapathCheck time.Duration // likewise for programs, maps and the links of pods
	AllowOverlap  bool          // allow that a pool overlaps with the network of the default gateway's link
	AcceptForward bool          // see upkeep.Forward
	Routing       cluster.Settings
	RouterPods    routerpod.Settings
	Probe         time.Duration // how often other nodes are probed; 0: never
	Chained       bool          // another plugin connects the pods

	// Boots is for chained mode; nil: the nodes share none.
	Boots cluster.BootExchange

	// OpenKeyExchange is called if the node has encryption. One that is off may have no exchange.
	OpenKeyExchange func() (encryption.Exchange, error)
}

// Module holds the nodes, leases addresses, and maintains the settings that pods need on
// this node.
func (c Config) Module() startup.Module {
	if c.Chained {
		return c.chainedModule()
	}
	return startup.Module{
		ID: "node", Does: "address leases and settings of the node",
		Provide: []any{c.newLeases, c.newKeeper, c.newNode, c.newCluster, c.newEncryption, c.newProber, c.newRouterTracker, c.newStandIns, newPorts},
		Steps: append(c.commonSteps(),
			startup.Do(startup.Node, start, stepStandIns),
			startup.Loop("exchanging keys", exchangeKeys, startup.Sources),
			startup.Loop("probing other nodes", func(ctx context.Context, p *cluster.Prober) error { p.Run(ctx); return nil }, startup.Requests),
			startup.Do("starting the bypass of the stack", startBypass, startup.Waited),
			startup.Loop("following router pods", followRouters, startup.Endpoints, startup.Requests),
			startup.Loop("removing expired leases", func(ctx context.Context, l *ipam.PodLeases) error { return l.Run(ctx) }, startup.Requests),
		),
	}
}

// commonSteps are the steps that chained mode has too.
func (c Config) commonSteps() []startup.Step {
	return []startup.Step{
		startup.Do(stepStandIns, c.startStandIns, startup.Sources),
		startup.Do(startup.Ports, func(ctx context.Context, p *node.Ports) error { return p.Start(ctx) }, startup.Addresses),
		startup.Loop("following the ports of pods on other nodes", func(ctx context.Context, p *node.Ports) error { p.Run(ctx); return nil }, startup.Builds),
		startup.Loop("following the nodes", func(ctx context.Context, m nodes) error { m.Cluster.Watch(ctx, m.Keeper.Wake); return nil }, startup.Requests),
		startup.Loop("checking the settings of the node", func(ctx context.Context, k *upkeep.Keeper) error { return k.Run(ctx, c.Check, c.DatapathCheck) }, startup.Requests),
	}
}

type nodes struct {
	cell.In
	Node    *node.Node
	Cluster *cluster.Cluster
	Keeper  *upkeep.Keeper
}

type starting struct {
	cell.In
	Node       *node.Node
	Cluster    *cluster.Cluster
	Routers    *routerpod.Tracker
	Encrypting encrypting
}

// start tells the ipcache of all nodes and their pods.
func start(ctx context.Context, m starting) error {
	m.Cluster.UseRouterPods(m.Routers)
	if err := m.Cluster.Plan(); err != nil {
		return err
	}
	if err := prepareEncryption(ctx, m.Encrypting); err != nil {
		return err
	}
	return m.Node.Start(ctx)
}

type bypass struct {
	cell.In
	Log       *slog.Logger
	Cluster   *cluster.Cluster
	Keeper    *upkeep.Keeper
	Maps      *pinned.Maps
	Loader    *loader.Loader
	Datapath  *orchestrator.Orchestrator
	Endpoints *endpointmanager.Manager
}

func (m bypass) ready() bool {
	select {
	case <-m.Datapath.DatapathInitialized():
		return !slices.ContainsFunc(m.Endpoints.Rows(), func(r *endpoint.Row) bool { return r.Restored })
	default:
		return false
	}
}

func startBypass(_ context.Context, m bypass) error {
	m.Cluster.StartBypass(cluster.Bypass{
		Nodes: m.Maps.Nodes, Program: m.Datapath.Uplink, Ready: m.ready, Rejudge: m.Maps.Config.BumpRevisions, Log: m.Log,
		SetFiltered: m.Maps.Config.SetFiltered,
		Datagrams:   m.Maps.Datagrams, DatagramPrograms: m.Loader.Optional(loader.Datagrams),
		Exits: &outside.Exits{Maps: m.Maps.Exits, Programs: m.Loader.Optional(loader.Outside), Flows: []*ctmap.Map{m.Maps.CT4, m.Maps.CT6}},
	})
	m.Keeper.Wake()
	return nil
}

func (c Config) newCluster(rows *tables.Tables, ips *ipcache.IPCache, pipeline *ingest.Pipeline, maps *pinned.Maps, l *loader.Loader, e *encryption.Manager) *cluster.Cluster {
	nodes := cluster.New(c.Routing, rows, ips, pipeline.Complete)
	if c.Boots != nil {
		nodes.UseBoots(c.Boots)
	}
	nodes.UseOverlay(cluster.Overlay{Peers: maps.Tunnels, Encryption: e, Programs: func(ctx context.Context) (from, to attach.Uplink, err error) {
		programs, err := l.Shared(ctx, loader.Overlay)
		return programs[loader.HookFromOverlay], programs[loader.HookToOverlay], err
	}})
	return nodes
}

func (c Config) newProber(nodes *cluster.Cluster, warnings *health.Registry) *cluster.Prober {
	mtu := func() int { return cmp.Or(nodes.RouteMTU(), nodes.MTU()) }
	return &cluster.Prober{Every: c.Probe, Pools: c.Routing.Pools, Nodes: nodes.Nodes, MTU: mtu, Warnings: warnings}
}

func newPorts(rows *tables.Tables, ips *ipcache.IPCache, ids *cache.Cache, repo *repository.Repository, found *restorer.Survey) *node.Ports {
	isNew := func(a netip.Addr) bool { return len(found.Records) > 0 && found.IdentityAt(a) == 0 }
	return node.NewPorts(node.PortsConfig{Tables: rows, Addresses: ips, Identities: ids, Policies: repo, IsNew: isNew})
}

func (c Config) newLeases(rows *tables.Tables, pipeline *ingest.Pipeline, log *slog.Logger) (*ipam.PodLeases, error) {
	l, err := ipam.NewPodLeases(ipam.Config{
		Logger: log, StateDir: c.StateDir, DataDir: c.DataDir, BootID: c.Boot, Expiration: c.LeaseExpiry,
		Pools: map[string]ipam.PoolConfig{ipam.DefaultPool: {V4: c.IPv4.Prefix, V6: c.IPv6.Prefix, Gateway4: c.IPv4.Gateway, Gateway6: c.IPv6.Gateway}},
	}, rows)
	if err == nil {
		l.Tenants = pipeline.HasMirror()
	}
	return l, err
}

func (c Config) newKeeper(l *ipam.PodLeases, nodes *cluster.Cluster, warnings *health.Registry, log *slog.Logger) *upkeep.Keeper {
	return upkeep.New(log, warnings, append(c.upkeep(l.SetRouters, nodes), upkeep.AddressConflicts(l, func(a netip.Addr) uint16 { return l.User(a) }))...)
}

func (c Config) newNode(lc cell.Lifecycle, rows *tables.Tables, ips *ipcache.IPCache, l *ipam.PodLeases, found *restorer.Survey, ids *cache.Cache, ports *node.Ports, standIns *follower.Follower, repo *repository.Repository, log *slog.Logger) (*node.Node, error) {
	former := func(a netip.Addr) labels.LabelArray { return ids.Held(found.IdentityAt(a)) }
	cfg := node.Config{Logger: log, Name: c.Name, Cluster: c.Cluster, Filter: c.Labels, Former: former, Tables: rows, Book: ips}
	cfg.OnAddresses = func([]netip.Addr) { standIns.AddressesChanged() }
	cfg.OnHostLabels = func(a labels.LabelArray) { ids.SetHostLabels(a); repo.SetHostLabels(a) }
	var gateways []netip.Addr // also if the settings name others
	if c.Routing.MultiNode || c.Chained {
		cfg.PodBook, cfg.OnPods = ports, ports.Changed
		for _, pool := range c.Routing.Pools {
			if a, ok := workload.ReservedGateway(pool); ok {
				gateways = append(gateways, a)
			}
		}
	}
	n, err := node.New(cfg)
	if err != nil {
		return nil, err
	}
	publishProbeSources(ips)
	l.Own = func() []netip.Addr { return append(n.Addresses(), gateways...) }
	lc.Append(cell.Hook{OnStop: func(cell.HookContext) error { n.Stop(); return nil }})
	return n, nil
}

// Upkeep returns the steps for everything that an agent with this configuration changes
// on the node, except links and routes of pods. They can only be listed and undone.
func (c Config) Upkeep() []upkeep.Step {
	if c.Chained {
		return cluster.New(c.Routing, nil, nil, nil).ForeignSteps()
	}
	return c.upkeep(nil, cluster.New(c.Routing, nil, nil, nil))
}

// upkeep returns the steps. routers gets the addresses of default gateways.
func (c Config) upkeep(routers func([]netip.Addr), nodes *cluster.Cluster) []upkeep.Step {
	var pools []upkeep.Pool
	for _, p := range []upkeep.Pool{c.IPv4, c.IPv6} {
		if p.Prefix.IsValid() {
			pools = append(pools, p)
		}
	}
	return append([]upkeep.Step{
		upkeep.Overlaps(pools, c.AllowOverlap, routers),
		upkeep.DefaultRoutes(),
		upkeep.Settings(filepath.Join(c.StateDir, "sysctls.json"), c.IPv4.Prefix.IsValid(), c.IPv6.Prefix.IsValid()),
		upkeep.Addresses(pools),
		upkeep.Routes(route.Table(c.RouteTable), func() []upkeep.Pool { return c.closedPrefixes(pools, nodes) }),
		upkeep.Forward(pools, c.AcceptForward, c.transit(nodes)),
		upkeep.Bandwidth(),
	}, nodes.Steps()...)
}

func (c Config) transit(nodes *cluster.Cluster) upkeep.Transit {
	t := upkeep.Transit{EgressDevice: c.Routing.Egress.Device}
	t.OtherPods = func() (prefixes []netip.Prefix) {
		for _, n := range nodes.Nodes() {
			if !n.Local {
				prefixes = append(prefixes, n.PodCIDRs...)
			}
		}
		return prefixes
	}
	switch {
	case c.Routing.NodePorts:
		t.Clients = filter.TranslatedByWeir
	case c.Routing.KubeProxy:
		t.Clients = filter.TranslatedByKubeProxy
	}
	return t
}
