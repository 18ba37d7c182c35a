package cmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"

	"github.com/spf13/cobra"
	"golang.org/x/sync/errgroup"

	v1 "github.com/weirnet/weir/api/v1"
	"github.com/weirnet/weir/api/v1/gen"
	"github.com/weirnet/weir/cli/internal/livecluster"
	"github.com/weirnet/weir/internal/offline/staged"
	"github.com/weirnet/weir/pkg/client"
	"github.com/weirnet/weir/pkg/spell"
)

func (a *app) checkEnforcement() *cobra.Command {
	var query disruptionQuery
	c := &cobra.Command{
		Use:   "enforcement",
		Short: "list the connections that enforcement, new policies or an uninstall would end",
		Long: "Judges the recorded and the open connections by the policies in force, as if no pod were audited. With -f the policies\n" +
			"of a file count too, and replace those of the same name; nothing is applied.\n" +
			"NAMESPACE is that of the pod whose policy decides. A connection is cut if that policy denies it. It is reset if it must\n" +
			"enter or leave the proxy, or needs a new lookup; its client can connect again at once. A line with the effect unjudged\n" +
			"says why there is no verdict. The last lines count the connections that are denied already, and say what the record\n" +
			"covers and which workloads are settled. Exit code 1 if enforcement would cut a connection.",
		Args:    exactArgs(0),
		Example: "  weir check enforcement -n shop --since 7d\n  weir check enforcement --live -f policies/shop.yaml   # before you apply it (needs a cluster)",
		RunE:    func(c *cobra.Command, _ []string) error { return a.runCheckEnforcement(c, &query) },
	}

	c.Flags().StringArrayVarP(&query.files, "filename", "f", nil, "also judge by the policies in this `FILE` or folder; - is the standard input")
	query.flags(c, "only what the policies of the pods in this `NAMESPACE` cause (default: all)")
	query.addSettledFlag(c)
	return c
}

func (a *app) runCheckEnforcement(c *cobra.Command, q *disruptionQuery) (err error) {
	if q.cluster, err = q.live.wanted(); err != nil {
		return err
	}

	// The open connections. A node that cannot be asked fails the check, but the answers of the others are still shown.
	var open []gen.Disruption
	var unasked error
	if q.cluster {
		open, unasked = q.askCluster(c.Context(), &q.live)
	} else {
		open, unasked = q.askAgent(c.Context(), a.agent())
	}
	if q.config.Load() == nil {
		return cmp.Or(unasked, errors.New("no agent was found, so nothing was checked; see weir status --live"))
	}
	if !q.chained.Load() && q.files == nil && !c.Flags().Changed("since") {
		return cmp.Or(unasked, errors.New("no agent is in chained mode; give -f FILE to try new policies, or --since 35d to judge by those in force"))
	}

	recorded, err := a.judgeRecorded(c, q)
	if err != nil {
		if !q.openSuffice(open, err) {
			return err
		}
		recorded.Coverage.Gaps = []string{"only the open connections were judged: " + err.Error()}
	}

	all := append([]gen.Disruption{}, slices.DeleteFunc(open, recorded.Supersedes)...)
	all = append(all, recorded.Disruptions...)
	nothingWatched := !q.foundPod.Load() && recorded.Judged == 0
	if len(all) == 0 && (unasked != nil || nothingWatched) {
		return cmp.Or(unasked, errors.New("no such pod is watched, so nothing was checked; check --namespace and weir status"))
	}

	err = a.show(all, func() error { return a.printDisruptions(all, recorded.Judged, q.namespace) })
	err = cmp.Or(err, unasked, q.checkCoverage(recorded.Coverage))
	err = cmp.Or(err, a.printRecordedCaveats(recorded, q))

	if err == nil && slices.ContainsFunc(all, isCut) {
		return errNo
	}
	return err
}

func isCut(d gen.Disruption) bool { return d.Effect == staged.Cut }

// openSuffice reports whether the open connections alone give an answer, after the recorded ones could not be judged.
func (q *disruptionQuery) openSuffice(open []gen.Disruption, cause error) bool {
	if q.files != nil || !q.chained.Load() {
		return false
	}
	if errors.Is(cause, errPoliciesInForce) {
		return slices.ContainsFunc(open, isCut) // an invalid policy rules out only an all-clear
	}
	return true
}

// printRecordedCaveats returns errNo if --require-settled is not met.
func (a *app) printRecordedCaveats(recorded judgedRecord, q *disruptionQuery) error {
	out := a.out
	if a.format == "json" {
		out = a.errOut
	}

	for _, w := range recorded.Warnings {
		_, _ = fmt.Fprintln(out, "warning:", printable(w))
	}
	printCoverage(out, recorded.Coverage)
	return q.reportSettled(out, recorded.settled)
}

func (a *app) printDisruptions(all []gen.Disruption, judged int, namespace string) error {
	if len(all) == 0 {
		scope := "and none of " + spell.Count(judged, "recorded one")
		if judged == 0 {
			scope = "but no recorded one was judged"
		}
		if namespace != "" {
			scope += ", by the policies of namespace " + printable(namespace)
		}
		_, err := fmt.Fprintln(a.out, "no open connection would be cut or reset,", scope)
		return err
	}

	var lines [][]string
	for _, d := range all {
		port := fmt.Sprintf("%d/%s", d.Port, d.Protocol)
		count := strconv.Itoa(d.Connections)
		if d.Seen != "" {
			count = "-"
			d.Rule = strings.TrimPrefix(d.Request+": ", ": ") + d.Rule + "; " + d.Seen
		}
		lines = append(lines, []string{d.Namespace, d.At, d.Effect, printable(d.From), printable(d.To), port, count, printable(d.Rule)})
	}
	return a.rows("NAMESPACE AT EFFECT FROM TO PORT CONNECTIONS RULE", lines)
}

// disruptionQuery asks about the pods of one namespace, or of all.
type disruptionQuery struct {
	historyQuery
	settledFlag
	files []string

	foundPod atomic.Bool                // an agent watches one of them
	chained  atomic.Bool                // so the agents list open connections themselves
	config   atomic.Pointer[gen.Config] // of any agent
}

func (q *disruptionQuery) covers(namespace string) bool {
	return q.namespace == "" || q.namespace == namespace
}

// askAgent leaves out the verdicts that the files may change.
func (q *disruptionQuery) askAgent(ctx context.Context, agent *client.Client) ([]gen.Disruption, error) {
	config, err := agent.Config(ctx)
	if err != nil {
		return nil, err
	}
	q.config.Store(&config)

	// An agent that is not in chained mode refuses this call as invalid.
	all, err := agent.Disruptions(ctx)
	if err == nil {
		q.chained.Store(true)
	} else if v1.CodeOf(err) != v1.CodeInvalid {
		return nil, err
	}

	endpoints, err := agent.Endpoints(ctx, nil, nil)
	if slices.ContainsFunc(endpoints, func(e gen.Endpoint) bool { return q.covers(e.Pod.Namespace) }) {
		q.foundPod.Store(true)
	}

	return slices.DeleteFunc(all, func(d gen.Disruption) bool {
		return !q.covers(d.Namespace) || (q.files != nil && d.Effect != staged.Unjudged)
	}), err
}

// askCluster joins the answers of all agents. The error names the nodes whose answer is missing.
func (q *disruptionQuery) askCluster(ctx context.Context, l *liveCluster) ([]gen.Disruption, error) {
	kube, pods, err := l.agents(ctx)
	if err != nil {
		return nil, err
	}

	nodes := slices.Sorted(maps.Keys(pods.Agents))
	answers := make([][]gen.Disruption, len(nodes))
	errs := make([]error, len(nodes))
	var calls errgroup.Group
	calls.SetLimit(livecluster.ExecsAtOnce)
	for i, node := range nodes {
		calls.Go(func() error {
			ctx, hangUp := context.WithCancel(ctx)
			defer hangUp()

			agent, err := livecluster.ConnectAgent(ctx, kube, pods.Agents[node], node)
			if err == nil {
				answers[i], err = q.askAgent(ctx, agent)
			}
			if err != nil {
				errs[i] = fmt.Errorf("the connections of node %s are missing: %w", node, err)
			}
			return nil
		})
	}
	_ = calls.Wait() // see errs

	all := append([]gen.Disruption{}, slices.Concat(answers...)...)
	slices.SortStableFunc(all, func(a, b gen.Disruption) int {
		return cmp.Or(cmp.Compare(a.Namespace, b.Namespace), cmp.Compare(a.At, b.At))
	})
	return all, errors.Join(errs...)
}
