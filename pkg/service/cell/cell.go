package cell

import (
	"context"
	"log/slog"
	"net/netip"

	"github.com/cilium/hive/cell"

	"github.com/weirnet/weir/pkg/datapath/pinned"
	"github.com/weirnet/weir/pkg/endpointmanager"
	"github.com/weirnet/weir/pkg/filesource"
	"github.com/weirnet/weir/pkg/health"
	"github.com/weirnet/weir/pkg/node"
	"github.com/weirnet/weir/pkg/service"
	"github.com/weirnet/weir/pkg/settings"
	"github.com/weirnet/weir/pkg/startup"
	"github.com/weirnet/weir/pkg/upkeep"
	"github.com/weirnet/weir/pkg/workload/tables"
)

// Config of the Services.
type Config struct {
	Pools   []netip.Prefix // of this node's pods
	Sockets service.Sockets
}

// Module writes the Services to the kernel.
func (c Config) Module() startup.Module {
	return startup.Module{
		ID: "service", Does: "frontends and backends of Services",
		Provide: []any{c.newBalancer},
		Invoke: []any{followSettings, func(k *upkeep.Keeper, b *service.Balancer) {
			k.AddRepairs(upkeep.Step{Name: "Maps of Services", Repair: b.Repair})
		}},
		Steps: []startup.Step{
			startup.Loop("writing Services", func(ctx context.Context, b *service.Balancer) error { return b.Run(ctx) }, startup.Waited),
			startup.Do(startup.Services, func(ctx context.Context, b *service.Balancer) error { b.AwaitFirstRound(ctx); return nil }, startup.Waited),
			startup.Loop("keeping socket hooks", c.keepHooks, startup.Waited),
		},
	}
}

func followSettings(s *settings.Settings, b *service.Balancer) error {
	return settings.Follow(s, "service-cidrs", settings.ParsePrefixes, func(ranges []netip.Prefix) error {
		b.SetRanges(ranges)
		return nil
	})
}

type hooked struct {
	cell.In
	Maps     *pinned.Maps
	Warnings *health.Registry
	Log      *slog.Logger
	Keeper   *upkeep.Keeper
}

func (c Config) keepHooks(ctx context.Context, h hooked) error {
	c.Sockets.Run(ctx, h.Maps.Services, h.Keeper, h.Warnings, h.Log)
	return nil
}

func (c Config) newBalancer(rows *tables.Tables, source *filesource.Source, n *node.Node, endpoints *endpointmanager.Manager, maps *pinned.Maps, warnings *health.Registry) *service.Balancer {
	b := service.New(service.Config{
		Node: n.Name(), Pools: c.Pools, Tables: rows, Kernel: maps.Services, Warnings: warnings,
		Addresses: n.Addresses, Endpoints: endpoints.Rows, Complete: source.Complete,
	})
	endpoints.Observe(func(endpointmanager.Event) { b.EndpointsChanged() })
	return b
}
