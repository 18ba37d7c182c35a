package cell

import (
	"context"
	"log/slog"

	"github.com/cilium/hive/cell"
	corev1 "k8s.io/api/core/v1"

	"github.com/weirnet/weir/pkg/datapath/upkeep"
	"github.com/weirnet/weir/pkg/service/announce"
	"github.com/weirnet/weir/pkg/workload/tables"
)

func (c Config) newAnnouncer(log *slog.Logger) *announce.Announcer {
	return announce.New(c.AnnounceTable, log)
}

func (c Config) startAnnouncing(_ context.Context, m struct {
	cell.In
	Announcer *announce.Announcer
	Keeper    *upkeep.Keeper
}) error {
	if c.AnnounceTable == 0 {
		return announce.WithdrawAll()
	}
	m.Announcer.Start()
	m.Keeper.AddRepairs(upkeep.Step{Name: "Announced addresses", Repair: m.Announcer.Repair, On: upkeep.DamageNode})
	return nil
}

// exclusion says why load balancers must avoid this node; empty: they may use it.
func (c Config) exclusion(t *tables.Tables) string {
	if c.draining(t) {
		return "the Node is deleted or being scaled down"
	}
	if n, ok := t.LocalNode(t.DB.ReadTxn()); ok {
		if _, labelled := n.Labels[corev1.LabelNodeExcludeBalancers]; labelled {
			return "the Node has the label " + corev1.LabelNodeExcludeBalancers
		}
	}
	return ""
}

func (c Config) draining(t *tables.Tables) bool {
	n, ok := t.LocalNode(t.DB.ReadTxn())
	if !ok {
		return c.Kubernetes != nil
	}
	return n.Draining
}
