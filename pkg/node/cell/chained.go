package cell

import (
	"context"
	"log/slog"

	"github.com/weirnet/weir/pkg/chained/adopt"
	"github.com/weirnet/weir/pkg/datapath/upkeep"
	"github.com/weirnet/weir/pkg/health"
	"github.com/weirnet/weir/pkg/ipam"
	"github.com/weirnet/weir/pkg/node/cluster"
	"github.com/weirnet/weir/pkg/util/startup"
	"github.com/weirnet/weir/pkg/workload/tables"
)

// chainedModule gives identities to the addresses of nodes and pods, and under enforcement
// to the clients that the node masquerades.
func (c Config) chainedModule() startup.Module {
	return startup.Module{
		ID: "node", Does: "identities of nodes and their pods",
		Provide: []any{newEmptyLeases, newChainedKeeper, c.newNode, c.newCluster, c.newEncryption, c.newProber, c.newStandIns, newPorts},
		Steps: append(c.commonSteps(),
			startup.Do(startup.Node, startChained, stepStandIns, adopt.StepLabels),
			startup.Loop("exchanging the boots of nodes", exchangeBoots, startup.Requests),
		),
	}
}

func newEmptyLeases(rows *tables.Tables) (*ipam.PodLeases, error) {
	return ipam.NewPodLeases(ipam.Config{NoPools: true}, rows)
}

func newChainedKeeper(nodes *cluster.Cluster, warnings *health.Registry, log *slog.Logger) *upkeep.Keeper {
	return upkeep.New(log, warnings, nodes.ForeignSteps()...)
}

func exchangeBoots(ctx context.Context, m nodes) error {
	m.Cluster.ExchangeBoots(ctx, m.Keeper.Wake)
	return nil
}

func startChained(ctx context.Context, m nodes) error {
	if _, err := m.Cluster.ForeignSteps()[0].Ensure(ctx); err != nil {
		return err
	}
	return m.Node.Start(ctx)
}
