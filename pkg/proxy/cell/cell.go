package cell

import (
	"context"
	"log/slog"
	"time"

	"github.com/cilium/hive/cell"

	"github.com/weirnet/weir/pkg/datapath/orchestrator"
	"github.com/weirnet/weir/pkg/datapath/pinned"
	"github.com/weirnet/weir/pkg/datapath/upkeep"
	"github.com/weirnet/weir/pkg/endpoint"
	"github.com/weirnet/weir/pkg/health"
	"github.com/weirnet/weir/pkg/node/cluster"
	"github.com/weirnet/weir/pkg/policy/repository"
	"github.com/weirnet/weir/pkg/proxy"
	"github.com/weirnet/weir/pkg/proxy/fqdn"
	"github.com/weirnet/weir/pkg/proxy/wire"
	"github.com/weirnet/weir/pkg/util/startup"
)

// Config of the proxy.
type Config struct {
	Process  *proxy.Process
	DNS      wire.DNSConfig
	LogQuery bool       // see wire.Policy
	MTU      func() int // of the pods, in bytes; nil: that of the cluster
}

// Module runs the proxy while the node needs it.
func (c Config) Module() startup.Module {
	return startup.Module{
		ID: "proxy", Does: "the proxy for HTTP and DNS rules",
		Provide: []any{c.newJudge, c.newManager, func(m *proxy.Manager) (endpoint.Redirector, endpoint.NameRefresher) { return m, m }},
		Invoke: []any{c.addRepair, func(n *fqdn.Manager, m *proxy.Manager, maps *pinned.Maps) {
			n.Connect(names{m, proxy.Host{Maps: maps}})
		}},
		Steps: []startup.Step{
			startup.Loop("running the proxy", func(ctx context.Context, m *proxy.Manager) error { m.Run(ctx); return nil }, startup.Datapath, startup.Names),
			startup.Do("judging DNS servers", startJudge, startup.Endpoints),
			startup.Repeat("releasing unused L7 sets", time.Minute, prune, startup.Waited),
		},
	}
}

// names has the DNS names of the proxy and those of the kernel.
type names struct {
	*proxy.Manager
	proxy.Host
}

type needs struct {
	cell.In
	Log      *slog.Logger
	Warnings *health.Registry
	Maps     *pinned.Maps
	Datapath *orchestrator.Orchestrator
	Cluster  *cluster.Cluster
	Policies *repository.Repository
	Names    *fqdn.Manager
	Judge    *proxy.TrustJudge
}

func (c Config) newManager(m needs) *proxy.Manager {
	if c.MTU == nil {
		c.MTU = m.Cluster.MTU
	}
	return proxy.New(proxy.Config{
		Logger: m.Log, Warnings: m.Warnings, Sets: m.Policies.L7Sets, Names: m.Names, DNS: c.DNS, LogQuery: c.LogQuery,
		Trust: m.Judge.Trust, ClearPodNames: func() error { return m.Maps.L7().PodNames.Clear() },
		Host: proxy.Host{Process: c.Process, Maps: m.Maps, Datapath: m.Datapath, MTU: c.MTU, RouteMTU: m.Cluster.RouteMTU},
	})
}

func (c Config) addRepair(k *upkeep.Keeper, m *proxy.Manager, maps *pinned.Maps) {
	host := proxy.Host{Process: c.Process, Maps: maps}
	k.AddRepairs(upkeep.Step{Name: "Link of the proxy", On: upkeep.DamageHooks | upkeep.DamageLink, Repair: func(ctx context.Context, _ upkeep.Scope, r *upkeep.Result) error {
		repaired, err := m.Repair(ctx, host.Intact)
		if repaired {
			r.Note(upkeep.ProxyLink, "the link of the proxy or one of its programs was removed or changed")
		}
		return err
	}})
}

func prune(_ context.Context, m needs) error {
	if len(m.Policies.L7Sets()) > 0 {
		m.Policies.PruneL7Sets(m.Maps.L7Sets(m.Log))
	}
	return nil
}
