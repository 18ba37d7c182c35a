package cell

import (
	"context"
	"log/slog"
	"net/netip"
	"path/filepath"
	"time"

	"github.com/cilium/hive/cell"

	"github.com/weirnet/weir/pkg/datapath/route"
	"github.com/weirnet/weir/pkg/endpoint/survey"
	"github.com/weirnet/weir/pkg/health"
	"github.com/weirnet/weir/pkg/identity/cache"
	"github.com/weirnet/weir/pkg/ipam"
	"github.com/weirnet/weir/pkg/ipcache"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/node"
	"github.com/weirnet/weir/pkg/startup"
	"github.com/weirnet/weir/pkg/upkeep"
	"github.com/weirnet/weir/pkg/workload/tables"
)

// Config of the node.
type Config struct {
	Name, Cluster string
	Labels        *labels.Filter // that make identities
	StateDir      string
	Boot          string // of the node
	IPv4, IPv6    upkeep.Pool
	RouteTable    int
	LeaseExpiry   time.Duration
	Check         time.Duration // how often the agent checks its settings on the node
	AllowOverlap  bool          // allow that a pool overlaps with the network of the default gateway's link
	AcceptForward bool          // see upkeep.Forward
}

// Module holds the nodes, leases addresses, and maintains the settings that pods need on
// this node.
func (c Config) Module() startup.Module {
	return startup.Module{
		ID: "node", Does: "address leases and settings of the node",
		Provide: []any{c.newLeases, c.newKeeper, c.newNode},
		Steps: []startup.Step{
			startup.Do(startup.Node, func(ctx context.Context, n *node.Node) error { return n.Start(ctx) }, startup.Sources),
			startup.Loop("removing expired leases", func(ctx context.Context, l *ipam.PodLeases) error { return l.Run(ctx) }, startup.Requests),
			startup.Loop("checking the settings of the node", func(ctx context.Context, k *upkeep.Keeper) error { return k.Run(ctx, c.Check) }, startup.Requests),
		},
	}
}

func (c Config) newLeases(rows *tables.Tables, log *slog.Logger) (*ipam.PodLeases, error) {
	return ipam.NewPodLeases(ipam.Config{
		Logger: log, StateDir: c.StateDir, BootID: c.Boot, Expiration: c.LeaseExpiry,
		Pools: map[string]ipam.PoolConfig{ipam.DefaultPool: {V4: c.IPv4.Prefix, V6: c.IPv6.Prefix, Gateway4: c.IPv4.Gateway, Gateway6: c.IPv6.Gateway}},
	}, rows)
}

func (c Config) newKeeper(l *ipam.PodLeases, warnings *health.Registry, log *slog.Logger) *upkeep.Keeper {
	return upkeep.New(log, warnings, append(c.Upkeep(l.SetRouters), upkeep.AddressConflicts(l, func(a netip.Addr) uint16 { return l.User(a) }))...)
}

func (c Config) newNode(lc cell.Lifecycle, rows *tables.Tables, ips *ipcache.IPCache, l *ipam.PodLeases, found *survey.Survey, ids *cache.Cache, log *slog.Logger) (*node.Node, error) {
	former := func(a netip.Addr) labels.LabelArray { return ids.Held(found.IdentityAt(a)) }
	n, err := node.New(node.Config{Logger: log, Name: c.Name, Cluster: c.Cluster, Filter: c.Labels, Former: former, Tables: rows, Book: ips})
	if err != nil {
		return nil, err
	}
	l.Own = n.Addresses
	lc.Append(cell.Hook{OnStop: func(cell.HookContext) error { n.Stop(); return nil }})
	return n, nil
}

// Upkeep returns the steps for everything that an agent with this configuration changes
// on the node, except links and routes of pods. routers gets the addresses of default
// gateways; it may be nil.
func (c Config) Upkeep(routers func([]netip.Addr)) []upkeep.Step {
	var pools []upkeep.Pool
	for _, p := range []upkeep.Pool{c.IPv4, c.IPv6} {
		if p.Prefix.IsValid() {
			pools = append(pools, p)
		}
	}
	return []upkeep.Step{
		upkeep.Overlaps(pools, c.AllowOverlap, routers),
		upkeep.DefaultRoutes(),
		upkeep.Settings(filepath.Join(c.StateDir, "sysctls.json"), c.IPv4.Prefix.IsValid(), c.IPv6.Prefix.IsValid()),
		upkeep.Addresses(pools),
		upkeep.Routes(route.Table(c.RouteTable), pools),
		upkeep.Forward(pools, c.AcceptForward),
		upkeep.Bandwidth(),
	}
}
