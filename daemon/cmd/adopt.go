package cmd

import (
	"context"
	"log/slog"

	"github.com/cilium/hive/cell"

	"github.com/weirnet/weir/pkg/chained/adopt"
	"github.com/weirnet/weir/pkg/chained/connections"
	"github.com/weirnet/weir/pkg/datapath/pinned"
	"github.com/weirnet/weir/pkg/datapath/upkeep"
	"github.com/weirnet/weir/pkg/endpoint/creator"
	"github.com/weirnet/weir/pkg/endpointmanager"
	"github.com/weirnet/weir/pkg/health"
	"github.com/weirnet/weir/pkg/history/opendenials"
	"github.com/weirnet/weir/pkg/ipcache"
	"github.com/weirnet/weir/pkg/util/startup"
	"github.com/weirnet/weir/pkg/workload/tables"
)

type adoptionNeeds struct {
	cell.In
	Tables      *tables.Tables
	Endpoints   *endpointmanager.Manager
	Attachments *creator.Attachments
	Maps        *pinned.Maps
	Addresses   *ipcache.IPCache
	Warnings    *health.Registry
	Log         *slog.Logger
}

type adoption struct {
	cell.In
	Adopter      *adopt.Adopter
	Modes        *adopt.Modes
	Masquerading *connections.MasqueradeWatcher
	Keeper       *upkeep.Keeper
	Denials      *opendenials.Tracker
}

// prepareNode follows a change of the enforced namespaces.
func (m adoption) prepareNode(ctx context.Context, isFirst bool) {
	m.Keeper.Check(ctx) // the CNI configuration, and the marks of outside clients
	if isFirst {
		m.Masquerading.BeforeEnforce(ctx)
	}
	m.Denials.PoliciesChanged()
}

func (c *Config) adoptionModule() startup.Module {
	watch := func(ctx context.Context, m adoption) error { return m.Adopter.Run(ctx, m.Modes.Apply) }
	lookForMasquerading := func(ctx context.Context, w *connections.MasqueradeWatcher) error {
		w.Run(ctx)
		return nil
	}
	newAdopter := func(n adoptionNeeds, w *connections.MasqueradeWatcher) *adopt.Adopter {
		return &adopt.Adopter{
			Node:        c.NodeName,
			NetnsDirs:   c.netnsDirs,
			Flows:       &adopt.Importer{Maps: n.Maps, Masquerading: w},
			Tables:      n.Tables,
			Endpoints:   n.Endpoints,
			Attachments: n.Attachments,
			Warnings:    n.Warnings,
			Log:         n.Log,
		}
	}

	return startup.Module{
		ID:      "adoption",
		Does:    "Pods that started without Weir",
		Provide: []any{c.newMasqueradeWatcher, newAdopter},
		Invoke: []any{func(m adoption) {
			m.Modes.BeforeEnforce = m.Adopter.Flows.BeforeEnforce
			m.Modes.PrepareNode = m.prepareNode
			m.Modes.BeforeStart = func(ctx context.Context) error {
				err := m.Adopter.Start(ctx)
				m.Masquerading.Start(ctx)
				return err
			}
		}},
		Steps: []startup.Step{
			startup.Loop("adopting pods", watch, adopt.StepModes, startup.Runtime),
			startup.Loop("looking for masqueraded pods", lookForMasquerading, adopt.StepModes),
		},
	}
}

func (c *Config) newMasqueradeWatcher(n adoptionNeeds) *connections.MasqueradeWatcher {
	w := &connections.MasqueradeWatcher{
		Node:      c.NodeName,
		Enforces:  c.chained.EnforcesAny,
		Maps:      n.Maps,
		Addresses: n.Addresses,
		Warnings:  n.Warnings,
	}
	if c.store.kind == "crd" && c.kubernetes.client != nil {
		w.Peers = c.kubernetes.client.ModeExchange(c.NodeName)
	}
	return w
}
