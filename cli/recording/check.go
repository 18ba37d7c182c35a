package recording

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/weirnet/weir/api/v1/gen"
	"github.com/weirnet/weir/offline/staged"
	"github.com/weirnet/weir/offline/suggest"
	"github.com/weirnet/weir/offline/warnings"
	"github.com/weirnet/weir/offline/workspace"
	"github.com/weirnet/weir/pkg/policy/types"
)

// errPoliciesInForce means that a policy of the cluster has an effect that the check cannot tell.
var errPoliciesInForce = errors.New("correct or delete the cluster's invalid policy first, " +
	"because enforcement would isolate its pods; weir status --live names it")

// Check asks which connections would end if the files were applied, and no pod were audited.
type Check struct {
	Query
	SinceGiven bool // outside chained mode, the user must give a time or files
	Agents     Agents
	Files      PolicyFiles
}

// Outcome is the answer to a Check.
type Outcome struct {
	staged.Result // its Disruptions begin with those that the agents list
	Settled       suggest.SettledReport
	PolicyFiles   []string // those of the given files that have policies
	Unasked       error    // names the nodes that did not answer; it fails the check, but the rest is still worth showing
}

// Cuts reports whether a connection would be cut.
func (o Outcome) Cuts() bool { return slices.ContainsFunc(o.Disruptions, isCut) }

func isCut(d gen.Disruption) bool { return d.Effect == staged.Cut }

// Run judges the open and the recorded connections.
func (c Check) Run(ctx context.Context) (Outcome, error) {
	s := c.survey(ctx)
	if s.config == nil {
		return Outcome{}, cmp.Or(s.unasked, errors.New("no agent was found, so nothing was checked; see weir status --live"))
	}
	if !s.chained && c.Files.Paths == nil && !c.SinceGiven {
		return Outcome{}, cmp.Or(s.unasked, errors.New("no agent is in chained mode; give -f FILE to try new policies, or --since 35d to judge by those in force"))
	}

	outcome, err := c.judgeRecorded(ctx, s)
	if err != nil {
		if !c.openSuffice(s, err) {
			return Outcome{}, err
		}
		outcome.Coverage.Gaps = []string{"only the open connections were judged: " + err.Error()}
	}

	all := append([]gen.Disruption{}, slices.DeleteFunc(s.open, outcome.Supersedes)...)
	all = append(all, outcome.Disruptions...)
	nothingWatched := !s.foundPod && outcome.Judged == 0
	if len(all) == 0 && (s.unasked != nil || nothingWatched) {
		return Outcome{}, cmp.Or(s.unasked, errors.New("no such pod is watched, so nothing was checked; check --namespace and weir status"))
	}

	outcome.Disruptions = all
	outcome.Unasked = s.unasked
	return outcome, nil
}

// openSuffice reports whether the open connections alone give an answer, after the recorded ones could not be judged.
func (c Check) openSuffice(s survey, cause error) bool {
	if c.Files.Paths != nil || !s.chained {
		return false
	}
	if errors.Is(cause, errPoliciesInForce) {
		return slices.ContainsFunc(s.open, isCut) // an invalid policy rules out only an all-clear
	}
	return true
}

// judgeRecorded judges the history by the policies in force and those of the files.
func (c Check) judgeRecorded(ctx context.Context, s survey) (Outcome, error) {
	check, err := c.readPolicies(ctx, s)
	if err != nil {
		return Outcome{}, err
	}
	if check.Record, err = c.Agents.History(ctx, c.Query); err != nil {
		return Outcome{}, err
	}

	result, err := runOnAllNodes(&check, s.engine(ctx, c.Agents))
	if err != nil {
		return Outcome{}, err
	}
	result.ByKind = append(result.ByKind, summaryOfDenied(result.Denied, c.Agents.flag())...)

	// This is advice, so its failure does not hide the verdicts.
	options := suggest.Options{DNS: true, Namespace: c.Namespace}
	options.Layout.PerNamespace = check.IsCoarse()
	report, err := suggest.JudgeSettled(check.Record, result.Connections, check.Cluster, options)
	if err != nil {
		result.ByKind = append(result.ByKind, warnings.Of(warnings.Unread, err.Error())...)
	}
	result.Warnings = result.ByKind.Lines()
	return Outcome{Result: result, Settled: report, PolicyFiles: filesOnlyOf(check.Staged.Policies, check.InForce.Policies)}, nil
}

// filesOnlyOf returns the files of some policies that none of the others comes from.
func filesOnlyOf(policies, others []*types.Policy) []string {
	files := map[string]bool{}
	for _, p := range policies {
		files[p.Resource.File] = true
	}
	for _, p := range others {
		delete(files, p.Resource.File)
	}
	return slices.Collect(maps.Keys(files))
}

// readPolicies returns a check that lacks only its record.
func (c Check) readPolicies(ctx context.Context, s survey) (check staged.Check, err error) {
	options, err := c.Agents.readOptions(s.config, c.Files)
	if err != nil {
		return check, err
	}
	if err := workspace.RefuseEmpty(c.Files.Paths...); err != nil {
		return check, err
	}

	check = staged.Check{Namespace: c.Namespace, StartedAt: startedAt, SkipOpen: c.Files.Paths == nil && s.chained}
	if c.Agents.Cluster != nil {
		check.ClientsAreWorld = func() bool { return c.Agents.outsideClientsAreWorld(ctx) }
		live := c.Agents.Cluster.WithConfiguration()
		var objects []byte
		if options.Cluster, objects, err = clusterInForce(ctx, live); err == nil {
			check.Cluster, check.Unread, err = live.InventoryOf(ctx, objects)
		}
	} else {
		options.Cluster, err = c.Agents.agentObjects(ctx)
	}
	if err != nil {
		return check, err
	}

	today, err := readApplied(options)
	if err != nil {
		return check, errors.Join(errPoliciesInForce, err)
	}
	check.InForce, check.Staged = today.policies, today.policies
	if c.Files.Paths == nil {
		return check, nil
	}

	after, err := readApplied(options, c.Files.Paths...)
	if err != nil {
		return check, err
	}
	check.Staged, check.HasFiles = after.policies, true
	check.Release, err = after.release(check.Cluster)
	return check, err
}

// runOnAllNodes corrects the record of a check by the second engine, and runs it. It refuses a record that lacks a node.
func runOnAllNodes(check *staged.Check, engine secondEngine) (staged.Result, error) {
	for _, n := range check.Record.Nodes {
		// A copy lacks the open connections.
		if n.FromCopy || (n.Problem != "" && !n.Gone && len(n.Watched)+len(n.Modes) == 0) {
			return staged.Result{}, fmt.Errorf("the connections of node %s are missing: %s", n.Node, n.Problem)
		}
	}

	corrected, blocked, err := engine.correct(check.Record)
	if err != nil {
		return staged.Result{}, err
	}
	check.Record = corrected
	check.Engine = engine.Engine

	result, err := check.Run()
	result.Denied = slices.DeleteFunc(result.Denied, check.Cluster.HasGoneEnd)
	ofEngine := slices.Concat(
		warnings.Of(warnings.Unread, engine.warningsAbout(check.Record, check.Namespace)...),
		warnings.Of(warnings.Blocked, blocked.Warnings(engine.Name, result.Denied)...),
	)
	result.Warnings = append(ofEngine.Lines(), result.Warnings...)
	result.ByKind = append(result.ByKind, ofEngine...)
	return result, err
}
