package cell

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/cilium/hive/cell"

	"github.com/weirnet/weir/pkg/bpf"
	"github.com/weirnet/weir/pkg/bpf/linux"
	"github.com/weirnet/weir/pkg/datapath/pinned"
	"github.com/weirnet/weir/pkg/datapath/upkeep"
	"github.com/weirnet/weir/pkg/health"
	"github.com/weirnet/weir/pkg/hostpolicy"
	"github.com/weirnet/weir/pkg/ipcache"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/policy/repository"
	"github.com/weirnet/weir/pkg/source/ingest"
	"github.com/weirnet/weir/pkg/util/startup"
	"github.com/weirnet/weir/pkg/workload/tables"
)

// Config of host policy.
type Config struct {
	hostpolicy.Settings
	Root            bpf.Root
	StateDir, Clang string               // as in loader.Config
	UDPIdle         time.Duration        // likewise
	Forwarded       bool                 // as in hostpolicy.Programs
	Restored        *hostpolicy.Restored // as in hostpolicy.Config
}

// Module enforces the policies that select this node.
func (c Config) Module() startup.Module {
	return startup.Module{
		ID: "host-policy", Does: "the policies that select this node",
		Provide: []any{c.newEnforcer},
		Invoke:  []any{c.addRepairs},
		Steps: []startup.Step{
			startup.Do(startup.Host, func(ctx context.Context, e *hostpolicy.Enforcer) error { e.Start(ctx); return nil }, startup.Endpoints),
			startup.Loop("following the labels of the node", func(ctx context.Context, e *hostpolicy.Enforcer) error { e.Run(ctx); return nil }, startup.Host),
		},
	}
}

type needed struct {
	cell.In
	Lifecycle cell.Lifecycle
	Log       *slog.Logger
	Warnings  *health.Registry
	Maps      *pinned.Maps
	Policies  *repository.Repository
	Tables    *tables.Tables
	Addresses *ipcache.IPCache
	Pipeline  *ingest.Pipeline
}

func (m needed) lost(node labels.LabelArray) error {
	if lost, is := m.Pipeline.Lost(node); is {
		return errors.New(lost.String())
	}
	return nil
}

func (c Config) newEnforcer(m needed) (*hostpolicy.Enforcer, error) {
	programs := &hostpolicy.Programs{Root: c.Root, StateDir: c.StateDir, Clang: c.Clang, UDPIdle: c.UDPIdle, Shared: m.Maps.Named, Log: m.Log, Forwarded: c.Forwarded}
	m.Lifecycle.Append(cell.Hook{OnStop: func(cell.HookContext) error { return programs.Close() }})
	return hostpolicy.New(hostpolicy.Config{
		Settings: c.Settings, Log: m.Log, Warnings: m.Warnings, Policies: m.Policies, Tables: m.Tables, Lost: m.lost,
		Words: m.Maps.Config, Slots: m.Maps.Slots, Programs: programs, Addresses: m.Addresses, Root: c.Root,
		Unsupported: !linux.HasNetfilterPrograms(), Restored: c.Restored,
	})
}

func (c Config) addRepairs(k *upkeep.Keeper, e *hostpolicy.Enforcer) {
	if c.Mode.On() {
		k.AddRepairs(upkeep.Step{Name: "Host policy", Repair: e.Repair})
	}
}
