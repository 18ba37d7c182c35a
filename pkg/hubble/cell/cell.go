package cell

import (
	"context"
	"log/slog"
	"math/rand/v2"

	"github.com/weirnet/weir/pkg/datapath/pinned"
	"github.com/weirnet/weir/pkg/endpointmanager"
	"github.com/weirnet/weir/pkg/flow"
	"github.com/weirnet/weir/pkg/hubble/parser"
	"github.com/weirnet/weir/pkg/hubble/ring"
	"github.com/weirnet/weir/pkg/identity/cache"
	"github.com/weirnet/weir/pkg/monitor"
	"github.com/weirnet/weir/pkg/policy/repository"
	"github.com/weirnet/weir/pkg/startup"
)

// Config of the history of flows.
type Config struct {
	Cluster, Node string
	Flows         int // number of flows in the history
}

// Module reads events from the kernel's ring and adds them to the history of flows.
func (c Config) Module() startup.Module {
	return startup.Module{
		ID: "hubble", Does: "flows with their names",
		Provide: []any{c.newRing, newEvents},
		Steps: []startup.Step{
			startup.Loop("reading events", func(ctx context.Context, s *monitor.Source) error { return s.Run(ctx) }),
		},
	}
}

func (c Config) newRing() *ring.Ring {
	return ring.NewOf(&flow.Origin{Cluster: c.Cluster, Node: c.Node, Run: rand.Uint64()}, c.Flows)
}

func newEvents(flows *ring.Ring, maps *pinned.Maps, endpoints *endpointmanager.Manager, ids *cache.Cache, repo *repository.Repository, log *slog.Logger) *monitor.Source {
	names := parser.New(ids, repo)
	endpoints.Observe(names.Observe)
	return monitor.NewSource(maps.Events, maps.Metrics, maps.Shares, func(e monitor.Event) { flows.Put(names.Flow(e)) }, log)
}
