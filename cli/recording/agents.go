package recording

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/weirnet/weir/api/flow/v1"
	"github.com/weirnet/weir/api/v1/gen"
	"github.com/weirnet/weir/cli/livecluster"
	"github.com/weirnet/weir/pkg/api/client"
	"github.com/weirnet/weir/pkg/flow/transport"
	"github.com/weirnet/weir/pkg/history"
)

const historyTimeout = 5 * time.Minute

// Agents are those of a cluster, or else the local one, or else those behind a relay, which gives only its History.
type Agents struct {
	Cluster *livecluster.Cluster

	// Without a Cluster.
	Local  *client.Client   // nil for a relay
	Server transport.Target // serves the flows of the local agent or the relay
}

// Query selects a part of the history. The zero value selects all.
type Query struct {
	Since     time.Time
	Namespace string

	review     bool // the agents judge the denied rows again
	onlyDenied bool
	onlyAgents bool // no copy in the API server is read
}

// flag returns what makes weir policy suggest ask the same agents.
func (a Agents) flag() string {
	if a.Cluster != nil {
		return "--live"
	}
	return "--history"
}

func (a Agents) flows(ctx context.Context) (*transport.Client, error) {
	if a.Cluster != nil {
		return a.Cluster.Flows(ctx)
	}
	return transport.NewClient(a.Server), nil
}

// History returns the history with the connections that are open now.
func (a Agents) History(ctx context.Context, q Query) (*history.Record, error) {
	ctx, cancel := context.WithTimeout(ctx, historyTimeout)
	defer cancel()

	source, err := a.flows(ctx)
	if err != nil {
		return nil, err
	}
	defer source.Close()
	if q.onlyAgents {
		source.SetHistoryCopies(nil)
	}

	request := &flowv1.GetHistoryRequest{Namespace: q.Namespace, Open: !q.onlyDenied, Review: q.review, OnlyDenied: q.onlyDenied}
	if !q.Since.IsZero() {
		request.Since = timestamppb.New(q.Since)
	}

	record, err := source.History(ctx, request)
	switch {
	case err == nil:
		return record, nil
	case connect.CodeOf(err) == connect.CodeUnimplemented:
		old := history.Coverage{Node: source.Address, Problem: "this version keeps no history; upgrade it"}
		return &history.Record{Since: q.Since, Until: time.Now(), Nodes: []history.Coverage{old}}, nil
	case a.Local != nil:
		if _, down := a.Local.Status(ctx); down != nil { // its error has the next step
			return nil, down
		}
	}
	return nil, livecluster.WithFlowsAdvice(source, err)
}

// nodeMissing begins the advice for a recording that lacks a node.
const nodeMissing = "the flows of a node are missing, so the policies could cut its pods off; to go on without them: "

// NewestFlows reads the agents' buffers. complete is false if a node has not answered.
type NewestFlows func() (events []gen.Event, complete bool, err error)

// Recording falls back on the newest flows if the agents keep no history, or if labels are needed that it leaves out.
func (a Agents) Recording(ctx context.Context, q Query, allLabels bool, newest NewestFlows) (in Recording, err error) {
	if in.Record, err = a.History(ctx, q); err != nil {
		return in, err
	}

	hasHistory := slices.ContainsFunc(in.Record.Nodes, func(n history.Coverage) bool { return len(n.Watched) > 0 })
	missing := slices.IndexFunc(in.Record.Nodes, func(n history.Coverage) bool { return len(n.Watched) == 0 && !n.Gone })
	switch {
	case allLabels || !hasHistory:
		in, err = ofNewestFlows(newest)
	case missing >= 0:
		n := in.Record.Nodes[missing]
		err = fmt.Errorf("node %s: %s; %sweir flows history --live -o - | weir policy suggest", n.Node, n.Problem, nodeMissing)
	}
	in.source = a.flag()

	if err == nil {
		engine := a.readEngine(ctx)
		in.engine = engine.Engine
		in.Warnings = append(in.Warnings, engine.warnings()...)
		in.Record, in.blocked, err = engine.correct(in.Record)
	}

	// What cannot be read of the cluster's objects is only worth a warning.
	if err == nil && a.Cluster != nil {
		var unread []string
		in.Cluster, unread, err = a.Cluster.WithConfiguration().Inventory(ctx)
		in.Warnings = append(in.Warnings, unread...)
		in.outsideClientsAreWorld = func() bool { return a.outsideClientsAreWorld(ctx) }
	}
	return in, err
}

// outsideClientsAreWorld reports whether every agent of the cluster says that a node port's clients do not count as nodes.
func (a Agents) outsideClientsAreWorld(ctx context.Context) bool {
	answers, err := livecluster.AskAgents(ctx, a.Cluster, func(ctx context.Context, agent *client.Client) (gen.Config, error) {
		return agent.Config(ctx)
	})
	mayMasquerade := func(answer livecluster.Answer[gen.Config]) bool { return !answer.Value.OutsideClientsAreWorld }
	return err == nil && !slices.ContainsFunc(answers, mayMasquerade)
}

func ofNewestFlows(newest NewestFlows) (Recording, error) {
	events, complete, err := newest()
	if err == nil && !complete {
		err = errors.New(nodeMissing + "weir observe --live --all -o json | weir policy suggest")
	}

	in := newRecordingOfEvents()
	for i := range events {
		in.addEvent(&events[i], time.Time{})
	}
	in.Warnings = []string{"only the agents' newest flows were read, which on a busy node cover seconds; earlier and open connections are missing"}
	return in, err
}
