package cmd

import (
	"context"

	"github.com/cilium/hive/cell"

	"github.com/weirnet/weir/pkg/chained/adopt"
	"github.com/weirnet/weir/pkg/chained/impact"
	"github.com/weirnet/weir/pkg/chained/owndrops"
	"github.com/weirnet/weir/pkg/datapath/pinned"
	"github.com/weirnet/weir/pkg/datapath/upkeep"
	"github.com/weirnet/weir/pkg/endpoint/restorer"
	"github.com/weirnet/weir/pkg/endpointmanager"
	"github.com/weirnet/weir/pkg/node/routerpod"
	"github.com/weirnet/weir/pkg/policy/repository"
	policytypes "github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/util/startup"
	"github.com/weirnet/weir/pkg/workload/tables"
)

type exemptions struct {
	cell.In
	Routers   *routerpod.Tracker
	Endpoints *endpointmanager.Manager
	Policies  *repository.Repository
	Maps      *pinned.Maps
	Keeper    *upkeep.Keeper
}

// exemptionsModule frees pods of chained mode from the drops that no policy causes.
func (c *Config) exemptionsModule() startup.Module {
	mode, _ := policytypes.ParseMode(c.Enforcement) // validated

	newTracker := func(rows *tables.Tables, maps *pinned.Maps, found *restorer.Survey) *routerpod.Tracker {
		return &routerpod.Tracker{Settings: c.routers, Node: c.NodeName, Chained: true, Tables: rows, Maps: maps.Routers, Found: found.Records}
	}
	newOwnDrops := func(record *owndrops.Record, routers *routerpod.Tracker, start *startup.Start) *impact.OwnDrops {
		return &impact.OwnDrops{Node: c.NodeName, Record: record, Routers: routers.Placements, Settings: c.chained, Mode: mode, Started: start.Begun()}
	}

	followRouters := func(ctx context.Context, m exemptions) error {
		if err := m.Keeper.Add(ctx, m.Routers.ChainedStep()); err != nil {
			return err
		}
		m.Routers.Run(ctx, m.Endpoints, m.Keeper.Wake)
		return nil
	}
	followSwitches := func(ctx context.Context, m exemptions) error {
		return adopt.Switches{Mode: mode, Endpoints: m.Endpoints, Policies: m.Policies, Flags: m.Maps.Config}.Run(ctx)
	}

	// Both steps begin well before the first pod leaves audit.
	return startup.Module{
		ID:      "exemptions",
		Does:    "router pods and emergency switches",
		Provide: []any{newTracker, newOwnDrops},
		Steps: []startup.Step{
			startup.Loop("following router pods", followRouters, startup.Endpoints),
			startup.Loop("following the emergency switches", followSwitches, startup.Endpoints),
		},
	}
}
