package cell

import (
	"context"
	"log/slog"
	"math/rand/v2"
	"net/netip"
	"time"

	"github.com/cilium/hive/cell"

	"github.com/weirnet/weir/pkg/chained/connections"
	"github.com/weirnet/weir/pkg/chained/owndrops"
	"github.com/weirnet/weir/pkg/conditions"
	"github.com/weirnet/weir/pkg/datapath/pinned"
	"github.com/weirnet/weir/pkg/egress"
	"github.com/weirnet/weir/pkg/egress/router"
	"github.com/weirnet/weir/pkg/encryption"
	"github.com/weirnet/weir/pkg/endpoint/restorer"
	"github.com/weirnet/weir/pkg/endpointmanager"
	"github.com/weirnet/weir/pkg/flow"
	"github.com/weirnet/weir/pkg/flow/drop"
	"github.com/weirnet/weir/pkg/flow/export"
	"github.com/weirnet/weir/pkg/flow/monitor"
	"github.com/weirnet/weir/pkg/flow/parser"
	"github.com/weirnet/weir/pkg/flow/ring"
	"github.com/weirnet/weir/pkg/health"
	"github.com/weirnet/weir/pkg/identity/cache"
	"github.com/weirnet/weir/pkg/ipcache"
	"github.com/weirnet/weir/pkg/policy/repository"
	policytypes "github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/proxy"
	"github.com/weirnet/weir/pkg/proxy/fqdn"
	"github.com/weirnet/weir/pkg/proxy/wire"
	"github.com/weirnet/weir/pkg/service"
	"github.com/weirnet/weir/pkg/util/startup"
	"github.com/weirnet/weir/pkg/workload/tables"
)

// Config of the history of flows.
type Config struct {
	Cluster, Node string
	StateDir      string
	Flows         int    // number of flows in the history
	Exports       string // path of the settings of exports; empty: none
	Tunnel        bool   // the node has one
	Chained       bool
	HoldsPods     bool          // in chained mode: weir-cni lets no pod start while the agent is away
	UDPIdle       time.Duration // the setting udp-idle-timeout

	HistoryDays   int    // of the record of distinct connections; 0: none
	HistoryOTLP   string // URL; empty: none
	DataDir, Boot string
}

// Module adds events to the history of flows, and exports it.
func (c Config) Module() startup.Module {
	return startup.Module{
		ID: "hubble", Does: "flows with their names",
		Provide: []any{c.newRing, c.newParser, newPodsKnown, c.newEvents, c.newExporter, c.newOwnDrops, newDropWatcher, c.newRecorder},
		Steps: []startup.Step{
			startup.Loop("reading events", readEvents),
			startup.Do("naming the events that have waited", announcePods, startup.Addresses),
			startup.Loop("naming pods of other nodes", c.followPods),
			startup.Loop("looking for lasting drops", c.watchDrops),
			startup.Loop("saving the audited drops", saveOwnDrops),
			startup.Loop("noting the former addresses of pods", followFormerPods),
			startup.Loop("recording connections", c.record, startup.Runtime),
			startup.Loop("exporting flows", func(ctx context.Context, e *export.Exporter) error { e.Run(ctx); return nil }),
		},
	}
}

func (c Config) newRing(rows *tables.Tables) *ring.Ring {
	return ring.New(&flow.Origin{Cluster: c.Cluster, Node: c.Node, Run: rand.Uint64(), Labels: c.nodeLabels(rows)}, c.Flows)
}

func (c Config) newExporter(flows *ring.Ring, warnings *health.Registry) *export.Exporter {
	return &export.Exporter{Settings: c.Exports, Flows: flows, Warnings: warnings}
}

func (c Config) newParser(ids *cache.Cache, repo *repository.Repository, rows *tables.Tables, addresses *ipcache.IPCache, balancer *service.Balancer, e *encryption.Manager, gateways *router.Router, maps *pinned.Maps) *parser.Parser {
	p := parser.New(ids, repo, cluster{rows, addresses, balancer})
	p.UDPIdle = c.UDPIdle
	p.StandIns = repo.StandIns
	p.PrefixAt = func(a netip.Addr) netip.Prefix { return addresses.Lookup(a).Prefix }
	if c.Tunnel {
		p.ClientOf = clients{addresses, maps}.of
	}
	if e.Mode.On() {
		p.Encryption = e.Between
	}
	if gateways != nil {
		p.Gateway = func(pod, destination netip.Addr) *egress.Path {
			exit, node := gateways.ExitOf(pod, destination)
			if exit == nil {
				return nil
			}
			return new(exit.Path(destination, node))
		}
	}
	return p
}

func newDropWatcher(addresses *ipcache.IPCache, audited *owndrops.Record) *conditions.DropWatcher {
	w := conditions.NewDropWatcher(addresses.Lookup)
	if audited != nil {
		w.IsCut = audited.Observe
	}
	return w
}

type watched struct {
	cell.In
	Drops    *conditions.DropWatcher
	Rows     *tables.Tables
	Warnings *health.Registry
}

func followFormerPods(ctx context.Context, m watched) error { return m.Drops.FollowPods(ctx, m.Rows) }

func (c Config) watchDrops(ctx context.Context, m watched) error {
	m.Drops.Run(ctx, m.Warnings, c.Tunnel)
	return nil
}

type sources struct {
	cell.In
	Drops     *conditions.DropWatcher
	Log       *slog.Logger
	Maps      *pinned.Maps
	Proxy     *proxy.Manager
	Names     *fqdn.Manager
	Found     *restorer.Survey
	Endpoints *endpointmanager.Manager
	Policies  *repository.Repository

	Masquerading *connections.MasqueradeWatcher `optional:"true"` // only in chained mode
}

// newEvents connects all sources of flows to the history, and returns the one that must be run.
func (c Config) newEvents(flows *ring.Ring, names *parser.Parser, m sources, r recording) *monitor.Source {
	changed := func(a *flow.Agent) {
		if a != nil {
			flows.Put(flow.Flow{Time: time.Now(), Type: flow.Change, Agent: a})
		}
	}
	changed(&flow.Agent{Kind: flow.AgentStarted})
	names.Expect(m.Found.Records)
	m.Endpoints.Observe(func(e endpointmanager.Event) { names.Observe(e); changed(parser.EndpointChange(e)) })
	m.Policies.ObserveObjects(func(old, now []*policytypes.Policy, revision uint64) {
		changed(parser.PolicyChange(old, now, revision))
	})
	m.Proxy.OnAccess(func(records []wire.Access) {
		for _, a := range records {
			f := names.Access(a)
			m.noteExpiry(&f)
			r.Recorder.Observe(&f)
			flows.Put(f)
		}
	})
	m.Proxy.OnProblem(func(p wire.Problem, more uint64) {
		if p == wire.LogLost {
			putLost(flows, flow.LossProxy, more)
			r.Recorder.Observe(&flow.Flow{Type: flow.Lost, Lost: more})
		}
	})
	ends := endings{flows: flows, names: names, limit: c.Flows / 4, recording: r}
	open4, open6 := ends.observe(m.Maps.CT4), ends.observe(m.Maps.CT6)
	losses := &monitor.Losses{Ring: m.Maps.Metrics, Shares: m.Maps.Shares, File: c.lossesFile()}
	packets := &pairs{put: flows.Put}
	source := monitor.NewSource(m.Maps.Events, losses, func(e monitor.Event) {
		f := names.Flow(e)
		if rule := m.ruleAfterLookup(&f); rule != 0 {
			e.Type, e.Verdict, e.Reason, e.Rule, e.Flags = flow.Verdict, policytypes.Allow, drop.Forwarded, rule, e.Flags|flow.NeedsLookup
			f = names.Flow(e)
		}
		m.noteExpiry(&f)

		tracked := f // conntrack does not know the own address of a forwarded client
		tracked.Source.Addr, tracked.Destination.Addr = e.Source.Addr, e.Destination.Addr
		switch {
		case f.Endpoint == 0: // the flows of host policy are in neither table
		case f.Source.Addr.Is4():
			open4.Judged(&tracked)
		default:
			open6.Judged(&tracked)
		}
		m.Drops.Observe(&f)
		r.Recorder.Observe(&f)
		packets.add(&f)
	}, m.Log)
	source.OnAnswer, r.Node.events = names.Answer, source
	return source
}
