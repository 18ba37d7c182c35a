package cell

import (
	"context"
	"log/slog"
	"slices"

	"github.com/cilium/hive/cell"

	"github.com/weirnet/weir/pkg/datapath/upkeep"
	"github.com/weirnet/weir/pkg/egress/kernel"
	"github.com/weirnet/weir/pkg/egress/router"
	"github.com/weirnet/weir/pkg/endpoint"
	"github.com/weirnet/weir/pkg/endpointmanager"
	"github.com/weirnet/weir/pkg/health"
	"github.com/weirnet/weir/pkg/k8s"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/node/cluster"
	"github.com/weirnet/weir/pkg/policy/repository"
	"github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/service/announce"
	"github.com/weirnet/weir/pkg/source/ingest"
	"github.com/weirnet/weir/pkg/util/startup"
	"github.com/weirnet/weir/pkg/workload/tables"
)

const stepStart = "writing the egress gateway policies"

// Config of the egress gateway.
type Config struct {
	On         bool
	Kubernetes *k8s.Client // is asked for ignored policies while the gateway is off; may be nil
	router.Settings
}

// Module sends the packets of selected pods through their gateways.
func (c Config) Module() startup.Module {
	m := startup.Module{ID: "egress-gateway", Does: "fixed addresses for packets that leave the cluster"}
	if !c.On {
		m.Provide = []any{func() *router.Router { return nil }}
		m.Steps = []startup.Step{
			startup.Do("removing a former egress gateway", c.removeFormer),
			startup.Loop("looking for ignored egress policies", c.warnOfIgnored, startup.Sources),
		}
		return m
	}

	m.Provide = []any{c.newFollower, c.newRouter, func() *lateEndpoints { return &lateEndpoints{} }}
	m.Invoke = []any{connect}
	m.Steps = []startup.Step{
		startup.Do(stepStart, func(ctx context.Context, m running) error { return m.Keeper.Add(ctx, m.Router.Step()) }, startup.Endpoints),
		startup.Loop("following the egress gateway policies", func(ctx context.Context, r *router.Router) error { r.Run(ctx); return nil }, stepStart),
		startup.Loop("ending connections with a former egress address", func(ctx context.Context, r *router.Router) error { r.EndConnections(ctx); return nil }, stepStart),
		startup.Loop("watching the ports of egress addresses", func(ctx context.Context, r *router.Router) error { r.WatchPorts(ctx); return nil }, stepStart),
		startup.Loop("following the living gateways", func(ctx context.Context, m running) error { m.Follower.Run(ctx, m.Router.Wake); return nil }, stepStart),
	}
	return m
}

func (c Config) removeFormer(ctx context.Context, _ *slog.Logger) error {
	if !kernel.WasUsed(c.StateDir) {
		return nil
	}
	return kernel.Remove(ctx, c.StateDir)
}

func (c Config) newFollower(speaker *announce.Speaker, warnings *health.Registry) *router.Follower {
	return router.NewFollower(c.Node, speaker, warnings)
}

// lateEndpoints gets its manager after the construction, because the manager's builds need the Router.
type lateEndpoints struct{ manager *endpointmanager.Manager }

type needed struct {
	cell.In
	Log       *slog.Logger
	Warnings  *health.Registry
	Tables    *tables.Tables
	Cluster   *cluster.Cluster
	Follower  *router.Follower
	Policies  *repository.Repository
	Pipeline  *ingest.Pipeline
	Endpoints *lateEndpoints
}

func (c Config) newRouter(m needed) *router.Router {
	return router.New(router.Config{
		Settings:  c.Settings,
		Log:       m.Log,
		Warnings:  m.Warnings,
		Tables:    m.Tables,
		Cluster:   m.Cluster,
		Failover:  m.Follower,
		Policies:  m.Policies.Policies,
		Endpoints: func() []*endpoint.Row { return m.Endpoints.manager.Rows() },
		Lost: func(pod labels.LabelArray) bool {
			_, lost := m.Pipeline.Lost(pod)
			return lost
		},
	})
}

func connect(r *router.Router, late *lateEndpoints, endpoints *endpointmanager.Manager, policies *repository.Repository) {
	late.manager = endpoints
	endpoints.Observe(func(e endpointmanager.Event) {
		if e.Kind == endpointmanager.EventDeleted {
			r.Forget()
		}
	})
	policies.ObserveObjects(func(old, now []*types.Policy, _ uint64) {
		if slices.ContainsFunc(slices.Concat(old, now), func(p *types.Policy) bool { return p.Gateway != nil }) {
			r.Wake()
		}
	})
}

type running struct {
	cell.In
	Keeper   *upkeep.Keeper
	Router   *router.Router
	Follower *router.Follower
}
