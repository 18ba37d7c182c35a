package cell

import (
	"context"
	"log/slog"

	"github.com/cilium/hive/cell"

	"github.com/weirnet/weir/pkg/health"
	"github.com/weirnet/weir/pkg/mesh/peers"
	"github.com/weirnet/weir/pkg/policy"
	"github.com/weirnet/weir/pkg/policy/repository"
	"github.com/weirnet/weir/pkg/util/startup"
	"github.com/weirnet/weir/pkg/workload"
	"github.com/weirnet/weir/pkg/workload/tables"
)

const stepPeers = "reading the peers of the cluster"

// newPeers returns nil if the cluster cannot have any.
func (c Config) newPeers(rows *tables.Tables, repo *repository.Repository, warnings *health.Registry, log *slog.Logger) *peers.Watcher {
	if !c.Mesh || c.Kubernetes == nil {
		return nil
	}

	changed := func(all []*workload.Peer) {
		var ranges policy.PeerRanges
		for _, p := range all {
			ranges.Nodes = append(ranges.Nodes, p.NodeCIDRs...)
			ranges.Pods = append(ranges.Pods, p.PodCIDRs...)
		}
		if c.HostPolicy {
			repo.SetPeerRanges(ranges)
		}
	}
	return peers.New(peers.Config{
		Cluster:  c.ClusterName,
		DataDir:  c.DataDir,
		Server:   c.Kubernetes,
		Tables:   rows,
		Changed:  changed,
		Warnings: warnings,
		Logger:   log,
	})
}

type peering struct {
	cell.In
	Start *startup.Start
	Peers *peers.Watcher
}

// awaitPeers comes before the first plan, which would else remove the routes to them.
func awaitPeers(ctx context.Context, m peering) error {
	if m.Peers == nil {
		return nil
	}
	m.Start.Go("following the peers", func(ctx context.Context) error { m.Peers.Run(ctx); return nil })
	return m.Peers.AwaitAnswer(ctx)
}
