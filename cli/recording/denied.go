package recording

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/weirnet/weir/offline/denials"
	"github.com/weirnet/weir/offline/inventory"
	"github.com/weirnet/weir/offline/workspace"
	"github.com/weirnet/weir/pkg/history"
	"github.com/weirnet/weir/pkg/source"
	"github.com/weirnet/weir/pkg/util/spell"
)

// FillRequest gives a request the agents' history, and their policies after the files are applied.
// So a second run with the same files adds nothing, even before the user applies them.
func (a Agents) FillRequest(ctx context.Context, request *denials.Request, files PolicyFiles) (err error) {
	// Selectors are chosen among all recorded pods, so the query has no time and no namespace.
	if request.Record, err = a.History(ctx, Query{review: true}); err != nil {
		return err
	}

	// The settings of any one agent suffice. The coverage of the record names the nodes that are missing.
	s := Check{Agents: a}.survey(ctx)
	if s.config == nil {
		return cmp.Or(s.unasked, errNoAgent)
	}
	options, err := a.readOptions(s.config, files)
	if err != nil {
		return err
	}

	if a.Cluster != nil {
		var objects []byte
		if options.Cluster, objects, err = clusterInForce(ctx, a.Cluster); err == nil {
			request.Cluster, err = a.inventoryOf(ctx, objects, files)
		}
	} else {
		options.Cluster, err = a.agentObjects(ctx)
	}
	if err != nil {
		return err
	}

	engine := s.engine(ctx, a)
	request.Engine = engine.Engine
	for _, text := range engine.warnings() {
		files.Warn(source.Problem{Warning: true, Text: text})
	}
	if request.Record, _, err = engine.correct(request.Record); err != nil {
		return err
	}

	request.Complete = true
	after, err := readApplied(options, files.Paths...)
	if err != nil {
		return err
	}
	after.fill(request)

	if a.Cluster != nil && a.Cluster.Options.Configuration {
		request.Cluster, err = after.release(request.Cluster)
	}
	return err
}

// inventoryOf lists further kinds only for configured calls.
func (a Agents) inventoryOf(ctx context.Context, objects []byte, files PolicyFiles) (*inventory.Inventory, error) {
	if !a.Cluster.Options.Configuration {
		return inventory.Read(objects)
	}

	cluster, unread, err := a.Cluster.InventoryOf(ctx, objects)
	for _, text := range unread {
		files.Warn(source.Problem{Warning: true, Text: text})
	}
	return cluster, err
}

// FillRequest gives a request the file's traffic, and the policies of the files if there are any.
func (f File) FillRequest(request *denials.Request, files PolicyFiles) error {
	in, err := f.Read()
	request.Record = in.Record
	if err != nil || files.Paths == nil {
		return err
	}

	namespace, err := files.DefaultNamespace(nil)
	if err != nil {
		return err
	}
	return fillPolicies(request, workspace.Options{Namespace: namespace, Warn: files.Warn}, files.Paths...)
}

// PlanDenied finds the rules for a filled request, and limits the coverage of its record to the time of the plan.
func PlanDenied(request *denials.Request) (denials.Plan, error) {
	plan, err := request.Plan()
	if len(plan.Allowed)+len(plan.Dismissed)+len(plan.Leftovers) == 0 { // the missing node may have the denials, or the whole workload
		if missing := missingNode(request.Record); missing != nil {
			err = errors.Join(err, fmt.Errorf("no rule to add was found, but %w", missing))
		}
	}
	if err != nil {
		return plan, err
	}

	limitCoverage(request.Record, plan.Since, !request.Since.IsZero())
	return plan, nil
}

// limitCoverage lets the summary of a record begin at a time. A default time asks for no more than there is.
func limitCoverage(record *history.Record, since time.Time, isGiven bool) {
	if isGiven || since.After(record.Summary("").From) {
		record.Since = since
	}
}

// missingNode returns an error if a node of the cluster has not given its newest rows.
func missingNode(record *history.Record) error {
	for _, n := range record.Nodes {
		ofRelay := strings.HasPrefix(n.Node, "(") // its own losses, which concern only nodes that have left
		if n.Problem != "" && !n.Gone && !ofRelay {
			return fmt.Errorf("the denials of node %s are missing: %s", spell.Printable(n.Node), spell.Printable(n.Problem))
		}
	}
	return nil
}
