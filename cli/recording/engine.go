package recording

import (
	"context"
	"fmt"

	"github.com/weirnet/weir/offline/inventory"
	"github.com/weirnet/weir/offline/simulate"
	"github.com/weirnet/weir/offline/staged"
	"github.com/weirnet/weir/offline/workspace"
	"github.com/weirnet/weir/pkg/history"
	"github.com/weirnet/weir/pkg/policy/allowall"
	"github.com/weirnet/weir/pkg/policy/otherengine"
)

// secondEngine is a cluster as the plugin sees it that enforces NetworkPolicies beside Weir.
type secondEngine struct {
	otherengine.Engine
	unread error // why the engine or its policies are not known

	// Only with a Name.
	cluster simulate.Sketch // with Calico's own kinds
	objects []byte
}

// readEngine reads the cluster's objects only if it has a second engine.
func (a Agents) readEngine(ctx context.Context) (e secondEngine) {
	if a.Cluster == nil {
		return e
	}
	e.Engine, e.unread = a.Cluster.Engine(ctx)
	if e.Name == "" {
		return e
	}

	objects, err := a.Cluster.Objects(ctx)
	if err != nil {
		e.unread = err
		return e
	}
	for _, u := range objects.Unread {
		if u.Policy { // a missing policy may allow what the others deny
			e.unread = fmt.Errorf("cannot list %s", u)
			return e
		}
		e.Doubts = append(e.Doubts, fmt.Sprintf("the calls that %s blocks were judged without %s", e.Name, u))
	}

	e.objects = objects.Text
	options := workspace.Options{Engine: e.Engine}
	options.Cluster, e.unread = objects.AsCluster(nil, nil)
	if e.unread == nil {
		e.cluster, e.unread = readWhole(options)
	}
	return e
}

// readWhole returns the cluster of the options with the policies of all engines, and without the emergency switch.
func readWhole(options workspace.Options) (simulate.Sketch, error) {
	side, err := workspace.Open(options)
	if err != nil {
		return simulate.Sketch{}, err
	}
	f, err := side.Read()
	if err != nil {
		return simulate.Sketch{}, err
	}

	f.Sketch.Policies = allowall.Without(f.Sketch.Policies)
	return f.Sketch, nil
}

// warnings says if the calls that the engine blocks cannot be told from those that pass.
func (e secondEngine) warnings() []string {
	if e.unread == nil {
		return e.Doubts
	}
	return []string{"calls that another plugin blocks may count as passed: " + e.unread.Error()}
}

// warningsAbout adds to warnings the recorded calls that the engine may block now, without a trace.
func (e secondEngine) warningsAbout(record *history.Record, namespace string) []string {
	if e.Name == "" || e.unread != nil {
		return e.warnings()
	}

	var unseen []string
	unseen, e.unread = staged.UnseenByEngine(record, e.cluster, namespace)
	return append(unseen, e.warnings()...)
}

// correct returns a record in which the calls that the engine blocks are denied.
func (e secondEngine) correct(record *history.Record) (*history.Record, staged.BlockedCalls, error) {
	if e.Name == "" || e.unread != nil {
		return record, nil, nil
	}
	return staged.CorrectBlocked(record, e.cluster)
}

// correctAndReview is correct for a record whose denials the agents have judged again.
func (e secondEngine) correctAndReview(record *history.Record) (*history.Record, staged.BlockedCalls, error) {
	record, calls, err := e.correct(record)
	if err != nil || len(calls) == 0 {
		return record, nil, err
	}

	cluster, err := inventory.Read(e.objects)
	if err == nil {
		reviewByPolicies(record, e.cluster, cluster)
	}
	return record, calls, err
}

// CorrectedHistory is History, in which the calls that a second engine blocks are denied.
// So the commands that read a saved copy need not know the cluster.
func (a Agents) CorrectedHistory(ctx context.Context, q Query) (*history.Record, error) {
	record, err := a.History(ctx, q)
	if err != nil {
		return nil, err
	}

	engine := a.readEngine(ctx)
	record.Notes = append(record.Notes, engine.warnings()...)
	record, _, err = engine.correct(record)
	return record, err
}
