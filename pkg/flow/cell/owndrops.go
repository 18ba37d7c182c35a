package cell

import (
	"context"
	"log/slog"
	"net/netip"

	"github.com/cilium/hive/cell"

	"github.com/weirnet/weir/pkg/chained/owndrops"
	"github.com/weirnet/weir/pkg/endpointmanager"
	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/ipcache"
	"github.com/weirnet/weir/pkg/workload/tables"
)

// newOwnDrops returns nil outside chained mode, where audit lets no such packet pass.
func (c Config) newOwnDrops(endpoints *endpointmanager.Manager, rows *tables.Tables, addresses *ipcache.IPCache, log *slog.Logger) *owndrops.Record {
	if !c.Chained {
		return nil
	}

	r := &owndrops.Record{Days: c.HistoryDays, DataDir: c.DataDir}
	r.PodOf = func(id uint16) (owndrops.Pod, bool) {
		e := endpoints.ByID(id)
		if e == nil {
			return owndrops.Pod{}, false
		}

		ref := e.Row().Pod
		pod := owndrops.Pod{Namespace: ref.Namespace, Name: ref.Name}
		if object, _, isKnown := rows.Pod(rows.DB.ReadTxn(), ref.Namespace, ref.Name); isKnown {
			pod.Controller = object.Workload
		}
		return pod, ref.Name != ""
	}
	r.IsMember = func(a netip.Addr) bool {
		id := addresses.Lookup(a).Identity
		return identity.IsPod(id) || identity.IsNode(id)
	}

	if damage := r.Load(); damage != nil {
		log.Warn("The audited drops of earlier agents are lost", "error", damage)
	}
	return r
}

type savedDrops struct {
	cell.In
	Record *owndrops.Record
	Log    *slog.Logger
}

func saveOwnDrops(ctx context.Context, m savedDrops) error {
	if m.Record != nil {
		m.Record.Run(ctx, m.Log)
	}
	return nil
}
