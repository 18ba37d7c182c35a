package cell

import (
	"context"

	"github.com/cilium/hive/cell"

	"github.com/weirnet/weir/internal/routerpod/tracker"
	"github.com/weirnet/weir/pkg/datapath/loader"
	"github.com/weirnet/weir/pkg/datapath/pinned"
	"github.com/weirnet/weir/pkg/endpoint/survey"
	"github.com/weirnet/weir/pkg/endpointmanager"
	"github.com/weirnet/weir/pkg/upkeep"
	"github.com/weirnet/weir/pkg/workload/tables"
)

func (c Config) newRouterTracker(rows *tables.Tables, maps *pinned.Maps, l *loader.Loader, found *survey.Survey) *tracker.Tracker {
	return &tracker.Tracker{Settings: c.RouterPods, Node: c.Name, Tables: rows, Maps: maps.Routers, Loader: l, Found: found.Records}
}

type routers struct {
	cell.In
	Tracker   *tracker.Tracker
	Endpoints *endpointmanager.Manager
	Keeper    *upkeep.Keeper
}

func followRouters(ctx context.Context, m routers) error {
	m.Tracker.Run(ctx, m.Endpoints, m.Keeper.Wake)
	return nil
}
