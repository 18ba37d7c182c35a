package recording

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/weirnet/weir/api/v1/gen"
	"github.com/weirnet/weir/cli/kubeclient"
	"github.com/weirnet/weir/cli/livecluster"
	"github.com/weirnet/weir/offline/amend"
	"github.com/weirnet/weir/offline/denials"
	"github.com/weirnet/weir/offline/inventory"
	"github.com/weirnet/weir/offline/simulate"
	"github.com/weirnet/weir/offline/traffic"
	"github.com/weirnet/weir/offline/workspace"
	"github.com/weirnet/weir/pkg/api/client"
	"github.com/weirnet/weir/pkg/history"
	"github.com/weirnet/weir/pkg/policy/learning"
	"github.com/weirnet/weir/pkg/policy/repository"
	"github.com/weirnet/weir/pkg/source"
	"github.com/weirnet/weir/pkg/util/wait"
)

// openTimeout is how long an agent may take to apply the opening.
const openTimeout = 30 * time.Second

// Learning is the cluster's side of one "weir policy learn".
type Learning struct {
	denials.Opening

	agents  Agents
	kube    *kubeclient.Client
	files   PolicyFiles
	options workspace.Options
	request denials.Request // with the policies in force
	uid     string          // of the opening, once it exists
}

// PrepareLearning reads the cluster and its history, and changes nothing. request needs only its names.
func (a Agents) PrepareLearning(ctx context.Context, request denials.Request, files PolicyFiles) (*Learning, error) {
	config, err := a.configOfLearningAgents(ctx)
	if err != nil {
		return nil, err
	}

	l := &Learning{agents: a, files: files, request: request}
	l.request.Complete = true

	var engine secondEngine
	engine.Engine, engine.unread = a.Cluster.Engine(ctx)
	l.request.Engine = engine.Engine
	for _, text := range engine.warnings() {
		files.Warn(source.Problem{Warning: true, Text: text})
	}

	if l.kube, err = kubeclient.New(a.Cluster.Options); err != nil {
		return nil, err
	}
	if l.options, err = a.readOptions(&config, files); err != nil {
		return nil, err
	}

	// Selectors are chosen among all recorded pods, so this query has no time and no namespace.
	if l.request.Record, err = a.History(ctx, Query{}); err != nil {
		return nil, err
	}
	if err := cmp.Or(missingNode(l.request.Record), l.readCluster(ctx)); err != nil {
		return nil, err
	}

	l.Opening, err = l.request.Opening()
	return l, err
}

// configOfLearningAgents returns that of any agent, if all of them will keep the deadline.
func (a Agents) configOfLearningAgents(ctx context.Context) (gen.Config, error) {
	answers, err := livecluster.AskAgents(ctx, a.Cluster, func(ctx context.Context, agent *client.Client) (gen.Config, error) {
		return agent.Config(ctx)
	})
	if err != nil || len(answers) == 0 {
		return gen.Config{}, cmp.Or(err, errNoAgent)
	}

	for _, answer := range answers {
		if answer.Err != nil {
			return gen.Config{}, fmt.Errorf("every agent must keep the deadline, but that of node %s does not answer: %w", answer.Node, answer.Err)
		}
		if !answer.Value.EndsLearning {
			return gen.Config{}, fmt.Errorf("the agent of node %s has the version %s, which would ignore the deadline; upgrade it first",
				answer.Node, answer.Value.Version)
		}
	}
	return answers[0].Value, nil
}

func (l *Learning) readCluster(ctx context.Context) error {
	cluster, objects, err := clusterInForce(ctx, l.agents.Cluster)
	if err != nil {
		return err
	}
	l.options.Cluster = cluster

	if l.request.Cluster, err = inventory.Read(objects); err != nil {
		return err
	}
	return fillPolicies(&l.request, l.options)
}

// Open creates the opening, and returns when all agents apply it. Call Close after an error too.
func (l *Learning) Open(ctx context.Context, deadline time.Time) (err error) {
	// The rows have the times of the nodes, whose clocks may differ from this machine's.
	l.request.Since = l.request.Record.Until
	if watched := lastWatched(l.request.Record); len(watched) > 0 {
		l.request.Since = slices.MinFunc(watched, time.Time.Compare)
	}

	// An interrupted request might create an object whose UID nobody knows.
	if l.uid, err = l.kube.CreateLearningPolicy(context.WithoutCancel(ctx), l.Policy(deadline)); err != nil {
		return err
	}

	answers, err := livecluster.AskAgents(ctx, l.agents.Cluster, awaitOpening)
	for _, answer := range answers {
		if !answer.Value {
			cause := cmp.Or(answer.Err, errors.New("compare its clock with this machine's, and see weir status --live"))
			return fmt.Errorf("the agent of node %s does not apply the policy %s: %w", answer.Node, learning.Name, cause)
		}
	}
	return err
}

func lastWatched(record *history.Record) (times []time.Time) {
	for _, n := range record.Nodes {
		if len(n.Watched) > 0 && len(n.Modes) > 0 && !n.Gone {
			times = append(times, n.Watched[len(n.Watched)-1].To)
		}
	}
	return times
}

// awaitOpening waits until an agent has the opening, and then until its pods have.
func awaitOpening(ctx context.Context, agent *client.Client) (applies bool, err error) {
	var needed uint64 // a revision with the opening

	for end := time.Now().Add(openTimeout); time.Now().Before(end) && wait.Sleep(ctx, 200*time.Millisecond); {
		status, errStatus := agent.Status(ctx)
		revision, errRevision := agent.PolicyRevision(ctx)
		if err := cmp.Or(errStatus, errRevision); err != nil {
			return false, err
		}

		if slices.ContainsFunc(status.Components, func(c gen.Component) bool { return c.Name == repository.CodeLearning }) {
			needed = cmp.Or(needed, revision.Revision)
		}
		if needed != 0 && revision.Realized >= needed {
			break
		}
	}

	// A pod whose build fails holds the revision back, but need not concern the learner.
	return needed != 0, ctx.Err()
}

// IsOpen reports whether the opening still exists.
func (l *Learning) IsOpen(ctx context.Context) (bool, error) {
	return l.kube.HasLearningPolicy(ctx, l.uid)
}

// Close deletes the opening, also after ctx has ended.
func (l *Learning) Close(ctx context.Context) error {
	if l.uid == "" {
		return nil
	}
	if err := l.kube.DeleteLearningPolicy(context.WithoutCancel(ctx), l.uid); err != nil {
		return fmt.Errorf("the workload stays open until the deadline: %w; to close it now, run: %s", err, learning.EndCommand)
	}
	return nil
}

// Lacking reads the newest calls and policies, and returns the rules that the cluster lacks for the learner.
func (l *Learning) Lacking(ctx context.Context) (denials.Plan, error) {
	// In this order, no call is newer than the rules in force and yet missing.
	if err := l.readCluster(ctx); err != nil {
		return denials.Plan{}, err
	}
	recent, err := l.agents.History(ctx, Query{Since: l.request.Since, Namespace: l.Workload.Namespace, onlyAgents: true})
	if err != nil {
		return denials.Plan{}, err
	}
	for _, row := range recent.Rows() {
		l.request.Record.Add(*row)
	}

	plan, err := l.request.Learn()
	for _, gap := range recent.Summary(l.Workload.Namespace).Gaps {
		plan.Warnings = append(plan.Warnings, "calls may be missing: "+gap)
	}
	return plan, err
}

// Write adds those rules of the last Lacking that the files lack too. It skips the calls that were written before,
// because the user may have removed their rules since.
func (l *Learning) Write(folder *amend.Folder, written []string) (_ []amend.Change, err error) {
	request, err := l.requestWith(folder)
	if err != nil {
		return nil, err
	}
	request.Skip = written

	plan, err := request.Learn()
	if err != nil {
		return nil, err
	}
	if err := folder.Add(plan.Additions, request.Policies); err != nil {
		return nil, err
	}
	return folder.Save(traffic.Pods(request.Record.Rows()))
}

// PoliciesWith returns the policies of the cluster after the files are applied.
func (l *Learning) PoliciesWith(folder *amend.Folder) (simulate.Sketch, error) {
	request, err := l.requestWith(folder)
	return request.Policies, err
}

func (l *Learning) requestWith(folder *amend.Folder) (request denials.Request, err error) {
	request = l.request
	if !folder.IsEmpty() {
		err = fillPolicies(&request, l.options, l.files.Paths...)
	}
	return request, err
}
