package cell

import (
	"context"
	"fmt"
	"log/slog"
	"slices"

	"github.com/cilium/hive/cell"

	"github.com/weirnet/weir/pkg/filesource"
	"github.com/weirnet/weir/pkg/health"
	"github.com/weirnet/weir/pkg/k8s"
	"github.com/weirnet/weir/pkg/startup"
	"github.com/weirnet/weir/pkg/workload/tables"
)

const stepMirror = "waiting for the Kubernetes API server"

// newMirror returns nil without an API server.
func (c Config) newMirror(warnings *health.Registry, log *slog.Logger) *k8s.Mirror {
	if c.Kubernetes == nil {
		return nil
	}
	return k8s.New(k8s.Config{Client: c.Kubernetes, DataDir: c.DataDir, Warnings: warnings, Logger: log})
}

type mirrored struct {
	cell.In
	Start  *startup.Start
	Mirror *k8s.Mirror
	Source *filesource.Source
}

// awaitMirror ends the first half of the start. The kernel goes on with the state of the last
// agent until all objects are known, because a part of them would give wrong policies.
func awaitMirror(ctx context.Context, m mirrored) error {
	if m.Mirror == nil {
		return nil
	}
	if err := m.Source.Restore(); err != nil {
		return err
	}
	m.Start.Go("following the API server", func(ctx context.Context) error { m.Mirror.Run(ctx); return nil })
	select {
	case <-m.Mirror.Synced():
	case <-ctx.Done():
	}
	return ctx.Err()
}

// guardPrefixes ends the agent when its Node gets other pod prefixes, because the former ones
// may now belong to another node.
func (c Config) guardPrefixes(ctx context.Context, rows *tables.Tables) error {
	for len(c.PodPrefixes) > 0 && ctx.Err() == nil {
		n, _, changed, ok := rows.Nodes.GetWatch(rows.DB.ReadTxn(), tables.NodeByName.Query(c.NodeName))
		if ok && len(n.PodCIDRs) > 0 && !slices.Equal(n.PodCIDRs, c.PodPrefixes) {
			return fmt.Errorf("spec.podCIDRs of Node %s changed from %v to %v; start the agent again, and delete the pods that have former addresses", n.Name, c.PodPrefixes, n.PodCIDRs)
		}
		select {
		case <-changed:
		case <-ctx.Done():
		}
	}
	return nil
}
