package cell

import (
	"context"
	"log/slog"

	"github.com/cilium/hive/cell"

	"github.com/weirnet/weir/pkg/chained"
	"github.com/weirnet/weir/pkg/history/opendenials"
	"github.com/weirnet/weir/pkg/history/recorder"
	"github.com/weirnet/weir/pkg/k8s"
	"github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/source/filesource"
	"github.com/weirnet/weir/pkg/util/startup"
	"github.com/weirnet/weir/pkg/why"
	"github.com/weirnet/weir/pkg/workload/tables"
)

// Config of the module.
type Config struct {
	Kubernetes *k8s.Client // may be nil
	Events     bool
	Chained    chained.Settings
}

// Module judges denied connections again, and reports the open ones.
func (c Config) Module() startup.Module {
	return startup.Module{
		ID:      "denials",
		Does:    "the denied connections that lack a rule",
		Provide: []any{c.newTracker},
		Steps: []startup.Step{
			startup.Loop("remembering the nodes", followNodes, startup.Sources),
			startup.Loop("judging denials again", c.track, startup.Runtime),
		},
	}
}

func (c Config) newTracker(rows *recorder.Recorder, explainer why.Explainer, source *filesource.Source) (*opendenials.Tracker, *opendenials.KnownNodes) {
	explainer.Encryption, explainer.Gateways = nil, nil // the path changes no verdict
	explainer.SourceStates = source.Sources             // the other end may be on another node
	judge := opendenials.Judge{Explainer: explainer, Nodes: &opendenials.KnownNodes{}, Chained: c.Chained}
	rows.IsDepartedNode = judge.Nodes.HasDeparted

	tracker := opendenials.New(rows, judge.Judge)
	tracker.Unheard = judge.Unheard
	if c.Chained.On {
		tracker.Predict, tracker.MayPredict = judge.Predict, c.Chained.EnforcesAny
	}
	explainer.Policies.ObserveObjects(func(_, _ []*types.Policy, _ uint64) { tracker.PoliciesChanged() })
	return tracker, judge.Nodes
}

type modules struct {
	cell.In
	Log      *slog.Logger
	Tables   *tables.Tables
	Recorder *recorder.Recorder
	Tracker  *opendenials.Tracker
	Nodes    *opendenials.KnownNodes
}

func followNodes(ctx context.Context, m modules) error {
	m.Nodes.Follow(ctx, m.Tables)
	return nil
}

func (c Config) track(ctx context.Context, m modules) error {
	select {
	case <-m.Recorder.Loaded():
	case <-ctx.Done():
		return nil
	}

	report := func(context.Context, []opendenials.Denial) {}
	if c.Events && c.Kubernetes != nil {
		report = (&opendenials.EventWriter{Create: c.Kubernetes.CreateEvent, Secret: m.Recorder.Secret(), Log: m.Log}).Report
	}
	m.Tracker.Run(ctx, report)
	return nil
}
