package cell

import (
	"context"

	"github.com/cilium/hive/cell"

	"github.com/weirnet/weir/pkg/health"
	"github.com/weirnet/weir/pkg/history/copies"
	"github.com/weirnet/weir/pkg/history/copies/writer"
	"github.com/weirnet/weir/pkg/history/opendenials"
	"github.com/weirnet/weir/pkg/history/recorder"
	"github.com/weirnet/weir/pkg/k8s"
	"github.com/weirnet/weir/pkg/util/startup"
	"github.com/weirnet/weir/pkg/workload/tables"
)

// CopyConfig of the module.
type CopyConfig struct {
	On         bool
	Node       string
	Kubernetes *k8s.Client // may be nil
}

// Module copies the history into the API server.
func (c CopyConfig) Module() startup.Module {
	return startup.Module{
		ID:    "history-copy",
		Does:  "the copy of the history in the API server",
		Steps: []startup.Step{startup.Loop("copying the history", c.run, startup.Runtime)},
	}
}

type copyModules struct {
	cell.In
	Tables   *tables.Tables
	Recorder *recorder.Recorder
	Warnings *health.Registry
	Denials  *opendenials.Tracker
}

func (c CopyConfig) run(ctx context.Context, m copyModules) error {
	if !c.On || c.Kubernetes == nil {
		return nil
	}

	w := writer.Writer{
		Node:      c.Node,
		Recorder:  m.Recorder,
		Objects:   k8s.At[copies.Object](c.Kubernetes, copies.Path),
		Warnings:  m.Warnings,
		IsLeaving: func() bool { return c.isLeaving(m.Tables) },
		IsDrained: func() bool { return c.isDrained(m.Tables) },
		Heir:      &writer.Heir{Nodes: func() []string { return nodeNames(m.Tables) }, Inherit: m.Denials.Inherit},
	}
	select {
	case <-m.Recorder.Loaded():
		w.Run(ctx)
	case <-ctx.Done():
	}
	return nil
}

func nodeNames(rows *tables.Tables) (names []string) {
	for node := range rows.Nodes.All(rows.DB.ReadTxn()) {
		names = append(names, node.Name)
	}
	return names
}

func (c CopyConfig) isLeaving(rows *tables.Tables) bool {
	for node := range rows.Nodes.All(rows.DB.ReadTxn()) {
		if node.Name == c.Node {
			return node.Cordoned
		}
	}
	return true // a Node is often deleted before its machine stops
}

// isDrained ignores the pods that a drain leaves on a node.
func (c CopyConfig) isDrained(rows *tables.Tables) bool {
	for pod := range rows.Pods.All(rows.DB.ReadTxn()) {
		if pod.Node != c.Node || pod.HostNetwork || pod.Ended() {
			continue
		}
		if !writer.SurvivesDrain(pod.Workload) {
			return false
		}
	}
	return true
}
