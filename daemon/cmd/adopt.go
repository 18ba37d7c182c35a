package cmd

import (
	"context"
	"log/slog"

	"github.com/cilium/hive/cell"

	"github.com/weirnet/weir/internal/chained/adopt"
	"github.com/weirnet/weir/internal/chained/foreign"
	"github.com/weirnet/weir/pkg/datapath/pinned"
	"github.com/weirnet/weir/pkg/endpoint/creator"
	"github.com/weirnet/weir/pkg/endpointmanager"
	"github.com/weirnet/weir/pkg/health"
	"github.com/weirnet/weir/pkg/startup"
	"github.com/weirnet/weir/pkg/workload/tables"
)

type adoptionNeeds struct {
	cell.In
	Tables      *tables.Tables
	Endpoints   *endpointmanager.Manager
	Attachments *creator.Attachments
	Maps        *pinned.Maps
	Warnings    *health.Registry
	Log         *slog.Logger
}

type adoption struct {
	cell.In
	Adopter *adopt.Adopter
	Modes   *foreign.Modes
}

func (c *Config) adoptionModule() startup.Module {
	watch := func(ctx context.Context, m adoption) error { return m.Adopter.Run(ctx, m.Modes.Apply) }
	return startup.Module{
		ID: "adoption", Does: "Pods that started without Weir",
		Provide: []any{func(n adoptionNeeds) *adopt.Adopter {
			return &adopt.Adopter{
				Node: c.NodeName, NetnsDirs: c.netnsDirs, Flows: &adopt.Importer{Maps: n.Maps},
				Tables: n.Tables, Endpoints: n.Endpoints, Attachments: n.Attachments, Warnings: n.Warnings, Log: n.Log,
			}
		}},
		Invoke: []any{func(m adoption) {
			m.Modes.BeforeStart, m.Modes.BeforeEnforce = m.Adopter.Start, m.Adopter.Flows.BeforeEnforce
		}},
		Steps: []startup.Step{startup.Loop("adopting pods", watch, foreign.StepModes, startup.Runtime)},
	}
}
