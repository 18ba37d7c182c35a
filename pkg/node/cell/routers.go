package cell

import (
	"context"

	"github.com/cilium/hive/cell"

	"github.com/weirnet/weir/pkg/datapath/loader"
	"github.com/weirnet/weir/pkg/datapath/pinned"
	"github.com/weirnet/weir/pkg/datapath/upkeep"
	"github.com/weirnet/weir/pkg/endpoint/restorer"
	"github.com/weirnet/weir/pkg/endpointmanager"
	"github.com/weirnet/weir/pkg/node/routerpod"
	"github.com/weirnet/weir/pkg/workload/tables"
)

func (c Config) newRouterTracker(rows *tables.Tables, maps *pinned.Maps, l *loader.Loader, found *restorer.Survey) *routerpod.Tracker {
	return &routerpod.Tracker{Settings: c.RouterPods, Node: c.Name, Tables: rows, Maps: maps.Routers, Loader: l, Found: found.Records}
}

type routers struct {
	cell.In
	Tracker   *routerpod.Tracker
	Endpoints *endpointmanager.Manager
	Keeper    *upkeep.Keeper
}

func followRouters(ctx context.Context, m routers) error {
	m.Tracker.Run(ctx, m.Endpoints, m.Keeper.Wake)
	return nil
}
