package cell

import (
	"context"
	"log/slog"
	"time"

	"github.com/cilium/hive/cell"

	"github.com/weirnet/weir/pkg/chained/adopt"
	"github.com/weirnet/weir/pkg/datapath/pinned"
	"github.com/weirnet/weir/pkg/datapath/route"
	"github.com/weirnet/weir/pkg/datapath/upkeep"
	"github.com/weirnet/weir/pkg/endpoint"
	"github.com/weirnet/weir/pkg/endpoint/metadata"
	"github.com/weirnet/weir/pkg/endpoint/regenerator"
	"github.com/weirnet/weir/pkg/endpointmanager"
	"github.com/weirnet/weir/pkg/health"
	"github.com/weirnet/weir/pkg/ipam"
	"github.com/weirnet/weir/pkg/util/startup"
	"github.com/weirnet/weir/pkg/workload/tables"
)

// withOwnLinks completes the module for pods that Weir connects.
func (c Config) withOwnLinks(m startup.Module) startup.Module {
	m.Provide = append(m.Provide, c.newSettings, func(leases *ipam.PodLeases) regenerator.Owner {
		links := regenerator.Links{Routes: route.Table(c.RouteTable), IPv4: c.IPv4, IPv6: c.IPv6}
		return regenerator.WeirOwner{Links: links, PodLeases: leases}
	})
	m.Invoke = append(m.Invoke, func(e *endpointmanager.Manager, maps *pinned.Maps, log *slog.Logger) {
		e.Observe(limitBandwidth(maps.Bandwidth, log))
	})
	m.Steps = append(m.Steps, startup.Loop("moving programs to TCX", c.move, startup.Requests))
	return m
}

// withForeignLinks completes the module for pods that another plugin connects. There is no book of
// settings, which would bring a pod back in the mode that it had before a reboot.
func (c Config) withForeignLinks(m startup.Module) startup.Module {
	owner := &adopt.Owner{}
	m.Provide = append(m.Provide, c.newModes, func() (regenerator.Owner, *endpoint.SettingsBook) { return owner, nil })
	m.Invoke = append(m.Invoke, func(n foreignNeeds) { // only now, because the manager needs the owner
		*owner = adopt.Owner{Tables: n.Tables, Endpoints: n.Endpoints, Modes: n.Modes, Namespace: n.Metadata.PodNamespace}
		n.Keeper.AddRepairs(owner.SweepStep())
	})

	read := func(_ context.Context, modes *adopt.Modes) error { return modes.ReadLabels() }
	start := func(ctx context.Context, modes *adopt.Modes) error { return modes.Start(ctx) }
	retry := func(ctx context.Context, modes *adopt.Modes) error { return modes.Retry(ctx) }
	m.Steps = append(m.Steps,
		startup.Do(adopt.StepLabels, read, startup.Sources),
		startup.Do(adopt.StepModes, start, startup.Services),
		startup.Repeat("repeating failed changes of mode", 10*time.Second, retry, adopt.StepModes))
	return m
}

type foreignNeeds struct {
	cell.In
	Tables    *tables.Tables
	Endpoints *endpointmanager.Manager
	Modes     *adopt.Modes
	Metadata  *metadata.Resolver
	Keeper    *upkeep.Keeper
}

func (c Config) newModes(e *endpointmanager.Manager, t *tables.Tables, m *pinned.Maps, warnings *health.Registry) *adopt.Modes {
	return &adopt.Modes{Settings: c.Chained, Endpoints: e, Tables: t, Flags: m.Config, Warnings: warnings}
}
