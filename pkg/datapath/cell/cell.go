package cell

import (
	"context"
	"log/slog"
	"time"

	"github.com/cilium/ebpf"
	"github.com/cilium/hive/cell"

	bpfsources "github.com/weirnet/weir/bpf"
	"github.com/weirnet/weir/pkg/bpf"
	"github.com/weirnet/weir/pkg/datapath/loader"
	"github.com/weirnet/weir/pkg/datapath/orchestrator"
	"github.com/weirnet/weir/pkg/datapath/pinned"
	"github.com/weirnet/weir/pkg/datapath/upkeep"
	"github.com/weirnet/weir/pkg/endpointmanager"
	"github.com/weirnet/weir/pkg/health"
	"github.com/weirnet/weir/pkg/ipam"
	"github.com/weirnet/weir/pkg/util/settings"
	"github.com/weirnet/weir/pkg/util/startup"
	"github.com/weirnet/weir/pkg/util/wait"
)

// Intervals of periodic tasks.
const (
	programsSweep = time.Minute // program arrays of former agents
	takeOverWait  = time.Second // maps of former sizes
)

// Config of the data plane.
type Config struct {
	Root       bpf.Root
	StateDir   string // of loaded programs
	Clang      string // compiler for shapes that are not built in
	Sizes      pinned.Sizes
	IPv4, IPv6 bool // families that pods get
	Chained    bool // as in loader.Shape

	UDPIdle time.Duration // as in loader.Config
}

// Module holds the kernel's maps and the programs.
func (c Config) Module() startup.Module {
	return startup.Module{
		ID: "datapath", Does: "kernel maps and programs",
		Provide: []any{c.openMaps, c.newLoader, c.newOrchestrator},
		Invoke:  []any{c.tellPostponed, c.addRepairs, followSettings},
		Steps: []startup.Step{
			startup.Do(startup.Datapath, initialize, startup.Addresses),
			startup.Loop("removing programs of former agents", sweep, startup.Runtime),
		},
	}
}

// openMaps restores missing pins and opens the pinned maps.
func (c Config) openMaps(lc cell.Lifecycle, log *slog.Logger) (*pinned.Maps, error) {
	if err := recoverPins(c.Root, log); err != nil {
		return nil, err
	}
	maps, err := pinned.Open(c.Root, c.Sizes)
	if err != nil {
		return nil, err
	}
	lc.Append(cell.Hook{OnStop: func(cell.HookContext) error { return maps.Close() }})
	return maps, nil
}

func (c Config) newLoader(lc cell.Lifecycle, maps *pinned.Maps, log *slog.Logger) (*loader.Loader, error) {
	l, err := loader.New(loader.Config{
		StateDir: c.StateDir, Root: c.Root, Clang: c.Clang, Sources: bpfsources.Sources, Objects: bpfsources.Objects, Maps: maps.Named(), Logger: log,
		UDPIdle: c.UDPIdle,
	})
	if err != nil {
		return nil, err
	}
	lc.Append(cell.Hook{OnStop: func(cell.HookContext) error { return l.Close() }})
	return l, nil
}

func (c Config) newOrchestrator(l *loader.Loader, maps *pinned.Maps, keeper *upkeep.Keeper, leases *ipam.PodLeases, log *slog.Logger) *orchestrator.Orchestrator {
	shape := loader.Shape{IPv4: c.IPv4, IPv6: c.IPv6}
	for _, held := range leases.Leases() { // pods keep their addresses even if their family has no pool any more
		shape.IPv4, shape.IPv6 = shape.IPv4 || held.IPv4.IsValid(), shape.IPv6 || held.IPv6.IsValid()
	}
	if maps.Redirects() { // other programs would deny the proxied flows
		shape = loader.Proxy
	}
	shape.Chained = c.Chained
	return orchestrator.New(orchestrator.Config{Loader: l, Logger: log, Shape: shape, SetUpNode: keeper.SetUp})
}

func followSettings(s *settings.Settings, maps *pinned.Maps) error {
	return settings.Follow(s, "deny-response", settings.ParseDenyResponse, maps.Config.SetReject)
}

// tellPostponed warns of map sizes that are not in force yet.
func (c Config) tellPostponed(maps *pinned.Maps, warnings *health.Registry) {
	for _, name := range maps.Postponed(c.Sizes) {
		warnings.Set(health.Warning{Code: "map-size", Subject: name,
			Text: "the setting " + name + " is not in force yet, because the last agent ended during an earlier change of it",
			Next: "restart the agent, which interrupts no connection"})
	}
}

type swept struct {
	cell.In
	Start     *startup.Start
	Log       *slog.Logger
	Maps      *pinned.Maps
	Datapath  *orchestrator.Orchestrator
	Endpoints *endpointmanager.Manager
}

// unused reports whether no program uses a map any more. Programs of a former agent may
// reach it through another map, so all restored endpoints must have been built again.
func (m swept) unused(ctx context.Context, former *ebpf.Map) (bool, error) {
	for _, row := range m.Endpoints.Rows() {
		if row.Restored {
			return false, nil
		}
	}
	return loader.Unused(ctx, former)
}

// sweep removes the program arrays of former agents, and before them the maps of another
// size that their programs use. It runs until all endpoints have new programs.
func sweep(ctx context.Context, m swept) error {
	pauses := wait.Backoff{First: takeOverWait, Limit: programsSweep}
	for ctx.Err() == nil {
		done, err := m.Maps.TakeOver(ctx, m.unused)
		if done {
			break
		}
		if err == nil {
			_, err = m.Datapath.Sweep(ctx)
		}
		if err != nil && ctx.Err() == nil {
			m.Log.Warn("Maps of a former size are still in use", "error", err)
		}
		pauses.Sleep(ctx)
	}
	m.Start.Every(ctx, programsSweep, func(ctx context.Context) error {
		_, err := m.Datapath.Sweep(ctx)
		return err
	})
	return nil
}
