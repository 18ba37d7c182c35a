package cell

import (
	"context"

	"github.com/cilium/hive/cell"

	"github.com/weirnet/weir/pkg/policy/repository"
	"github.com/weirnet/weir/pkg/service/standin/follower"
	"github.com/weirnet/weir/pkg/util/startup"
	"github.com/weirnet/weir/pkg/workload/tables"
)

func (c Config) newStandIns(rows *tables.Tables, repo *repository.Repository) *follower.Follower {
	return follower.New(follower.Config{
		Node:    c.Name,
		Cluster: c.Cluster,
		Tables:  rows,
		Devices: follower.ReadDevices,
		Publish: repo.SetStandIns,
	})
}

// stepStandIns must come before the ipcache starts, which would otherwise lack their prefixes.
const stepStandIns = "finding the DNS cache"

func (c Config) startStandIns(_ context.Context, m struct {
	cell.In
	Start    *startup.Start
	Follower *follower.Follower
}) error {
	if err := m.Follower.Start(); err != nil {
		return err
	}

	m.Start.Go("following the DNS cache", func(ctx context.Context) error {
		m.Follower.Run(ctx)
		return nil
	})
	return nil
}
