package cell

import (
	"context"
	"errors"
	"log/slog"
	"net/netip"
	"strings"
	"time"

	"github.com/cilium/hive/cell"

	"github.com/weirnet/weir/pkg/bpf"
	"github.com/weirnet/weir/pkg/datapath/pinned"
	"github.com/weirnet/weir/pkg/datapath/upkeep"
	"github.com/weirnet/weir/pkg/encryption"
	"github.com/weirnet/weir/pkg/endpoint/id"
	"github.com/weirnet/weir/pkg/endpointmanager"
	"github.com/weirnet/weir/pkg/flow/export"
	"github.com/weirnet/weir/pkg/flow/parser"
	"github.com/weirnet/weir/pkg/flow/ring"
	"github.com/weirnet/weir/pkg/health"
	"github.com/weirnet/weir/pkg/history/opendenials"
	"github.com/weirnet/weir/pkg/identity/cache"
	"github.com/weirnet/weir/pkg/ipam"
	"github.com/weirnet/weir/pkg/ipcache"
	"github.com/weirnet/weir/pkg/k8s"
	"github.com/weirnet/weir/pkg/metrics"
	"github.com/weirnet/weir/pkg/node/cluster"
	"github.com/weirnet/weir/pkg/policy/repository"
	policytypes "github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/proxy"
	"github.com/weirnet/weir/pkg/service"
	"github.com/weirnet/weir/pkg/sharing"
	"github.com/weirnet/weir/pkg/util/startup"
	"github.com/weirnet/weir/pkg/why"
	"github.com/weirnet/weir/pkg/workload/tables"
)

// Config of the metrics.
type Config struct {
	Addr    netip.AddrPort // for the metrics of the agent; invalid: off
	Flows   netip.AddrPort // for the metrics of flows; invalid: off
	Context []string       // labels of the metrics of flows
	Aliases bool           // serve the names of Cilium too

	Kubernetes *k8s.Client // may be nil
}

// Module serves metrics to Prometheus.
func (c Config) Module() startup.Module {
	return startup.Module{
		ID: "metrics", Does: "metrics for Prometheus",
		Provide: []any{c.newCalls, c.newServer},
		Steps: []startup.Step{
			startup.Loop("serving metrics", func(ctx context.Context, s *metrics.Server) error { s.Run(ctx); return nil }),
			startup.Loop("counting flows", countFlows),
			startup.Do("timing the start", timeStart, startup.Waited),
		},
	}
}

// newCalls returns nil if no metrics are served.
func (c Config) newCalls() *metrics.Calls {
	if !c.Addr.IsValid() {
		return nil
	}
	calls := metrics.NewCalls()
	bpf.ObserveWrites(calls.MapWritten)
	if k := c.Kubernetes; k != nil {
		k.OnRequest, k.OnEvent = calls.KubernetesRequest, calls.KubernetesEvent
	}
	return calls
}

type counted struct {
	cell.In
	Log        *slog.Logger
	Maps       *pinned.Maps
	Proxy      *proxy.Manager
	Endpoints  *endpointmanager.Manager
	Policies   *repository.Repository
	Identities *cache.Cache
	Addresses  *ipcache.IPCache
	Warnings   *health.Registry
	Parser     *parser.Parser
	Leases     *ipam.PodLeases
	Exporter   *export.Exporter
	Keeper     *upkeep.Keeper
	Balancer   *service.Balancer
	Calls      *metrics.Calls
	Sharing    *sharing.Sharing
	Prober     *cluster.Prober
	Encryption *encryption.Manager
	Denials    *opendenials.Tracker
	Open       why.OpenPods
}

func (c Config) newServer(m counted) *metrics.Server {
	s := &metrics.Server{Addr: c.Addr, FlowAddr: c.Flows, Aliases: c.Aliases, Log: m.Log, From: metrics.Sources{
		Packets: m.Maps.Metrics, Connections: m.Maps, Endpoints: m.Endpoints, Policies: m.Policies,
		Identities: m.Identities, Prefixes: m.Addresses, Warnings: m.Warnings,
		Pools: m.Leases.Pools, Exported: m.Exporter.Counts, UnknownEnds: m.Parser.UnknownEnds,
		ConntrackSize: max(m.Maps.CT4.Map().MaxEntries(), m.Maps.CT6.Map().MaxEntries()), IPCacheSize: m.Maps.IPCache.Map().MaxEntries(),
		Repairs: m.Keeper.Repairs, MissedServices: m.Balancer.Missed, Probes: m.Prober.Probes, Backups: m.Maps.Backups.Usage, Encryption: m.Encryption.Status,
		OpenDenials: m.Denials.ByNamespace, OpenPods: m.Open.List,
	}}
	if m.Sharing != nil {
		s.From.Store = m.Sharing.Status
	}
	if c.Addr.IsValid() {
		s.Calls, m.Maps.OnSweep = m.Calls, m.Calls.Swept
		s.Timings = metrics.NewTimings()
		m.Endpoints.Observe(func(e endpointmanager.Event) { s.Timings.EndpointChanged(e.Old, e.New) })
		m.Proxy.OnProblem(s.Timings.ProxyProblem)
		m.Policies.ObserveObjects(func(_, _ []*policytypes.Policy, _ uint64) { s.Timings.PolicyChanged() })
	}
	if c.Flows.IsValid() {
		s.Flows = metrics.NewFlows(c.Context)
	}
	return s
}

type served struct {
	cell.In
	Server    *metrics.Server
	Start     *startup.Start
	History   *ring.Ring
	Rows      *tables.Tables
	Endpoints *endpointmanager.Manager
}

func timeStart(_ context.Context, m served) error {
	if m.Server.Timings != nil {
		m.Server.Timings.Started(time.Since(m.Start.Begun()))
	}
	return nil
}

func countFlows(ctx context.Context, m served) error {
	if m.Server.Flows != nil {
		m.Server.Flows.Run(ctx, m.History, m.gone)
	}
	return nil
}

// gone reports whether a pod has neither a running Pod object nor an endpoint.
func (m served) gone(pod string) bool {
	namespace, name, _ := strings.Cut(pod, "/")
	if row, _, known := m.Rows.Pod(m.Rows.DB.ReadTxn(), namespace, name); known && !row.Ended() {
		return false
	}
	_, err := m.Endpoints.Lookup(id.Ref{Kind: id.KindPod, Text: pod})
	return errors.Is(err, endpointmanager.ErrNotFound)
}
