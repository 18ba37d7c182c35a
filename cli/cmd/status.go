package cmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/weirnet/weir/api/v1/gen"
	"github.com/weirnet/weir/cli/kubeclient"
	"github.com/weirnet/weir/pkg/util/spell"
)

// statusPoll is how often --wait asks; fewAlike is how many warnings of one kind are
// printed without --all.
const (
	statusPoll = 100 * time.Millisecond
	fewAlike   = 5
)

func (a *app) status() *cobra.Command {
	var all, allNodes bool
	var live liveCluster
	var wait time.Duration
	c := &cobra.Command{Use: "status", Short: "say whether the agent is well, and list its warnings",
		Long: "The overall state comes first, then each warning with its effect, its beginning, and the next command to run. " +
			"A warning breaks enforcement (a policy is not enforced as written), pods (the network of a pod is missing, incomplete or wrong), or nothing.\n\n" +
			"Exit codes: 0 no warning breaks anything; 1 a warning breaks something; 2 no agent answers, or it is still " +
			"starting (with --wait: when the time is over). For a cluster, the exit code is the highest of all nodes.",
		Example: "  weir status --wait 30s\n  weir status --live   # all nodes (needs a cluster)",
		Args:    exactArgs(0), RunE: func(c *cobra.Command, _ []string) (err error) {
			wanted := allNodes
			if !allNodes && (wait == 0 || live.chosen() || asPlugin()) { // --wait alone may be for a node's first agent
				if wanted, err = live.wanted(); err != nil {
					return err
				}
			}
			if !wanted {
				return a.runStatus(c, all, wait)
			}
			nodes, err := live.awaitStatuses(c.Context(), wait)
			if errors.Is(err, kubeclient.ErrNoConfig) && !live.chosen() && allNodes && os.Getenv("KUBERNETES_SERVICE_HOST") != "" {
				var cluster kubeclient.Cluster
				if cluster, err = openCluster(live.options, live.agentNamespace); err == nil {
					nodes, err = cluster.Statuses(c.Context())
				}
			}
			if err != nil {
				return err
			}

			if pods := live.asked; len(pods.Agents) > 0 && !pods.Operator.Ready {
				a.stderr().warn("no weir-operator is ready, so new nodes and the status of policies wait; see kubectl -n " +
					pods.Namespace + " describe deployment weir-operator")
			}

			engine, unread := live.cluster().Engine(c.Context()) // only the API server knows it
			noteEngineBesideSwitch(engine, nodes)
			if unread != nil && slices.ContainsFunc(nodes, mayBeChained) {
				a.stderr().warn(engineWarnings(engine, unread)...)
			}
			if engine.Name != "" {
				defer c.PrintErrf("note: the status leaves out what only %s blocks; see weir flows denied --live\n", engine.Name)
			}
			return a.showStatusOfNodes(nodes, all)
		}}
	c.Flags().BoolVar(&allNodes, "all-nodes", false, "ask the agents of all nodes, as --live does")
	live.agentFlags(c)
	c.Flags().BoolVar(&all, "all", false, fmt.Sprintf("list every warning, even if there are more than %d of one kind", fewAlike))
	c.Flags().DurationVar(&wait, "wait", 0, "wait until the agent is ready, at most this long, such as 30s")
	c.MarkFlagsMutuallyExclusive("all-nodes", "wait")
	return c
}

func (a *app) runStatus(c *cobra.Command, all bool, wait time.Duration) error {
	s, err := a.askStatus(c.Context(), wait)
	if err != nil {
		return err
	}
	err = a.show(s, func() error {
		a.printStatusLine("%s: %s", s.Verdict, headline(s))
		fmt.Fprintf(a.out, "endpoints: %d, ready %d, degraded %d\n", s.Endpoints.Total, s.Endpoints.Ready, s.Endpoints.Degraded)
		if s.Routing != "" {
			fmt.Fprintf(a.out, "routing: %s\n", s.Routing)
		}
		a.printWarnings(s, all)
		a.printOpenDenials(s, "weir flows denied")
		return nil
	})
	return cmp.Or(err, exitOf(&s))
}

func (a *app) showStatusOfNodes(nodes []kubeclient.NodeStatus, all bool) error {
	var statuses []*gen.Status
	for _, n := range nodes {
		statuses = append(statuses, n.Status)
	}
	err := a.show(nodes, func() error {
		for _, n := range nodes {
			if s := n.Status; s == nil {
				a.printStatusLine("== %s: unknown: %s", n.Node, n.Problem)
			} else {
				routing := ""
				if s.Routing != "" {
					routing = "; routing " + s.Routing
				}
				a.printStatusLine("== %s: %s: %s; %d of %d endpoints are ready%s", n.Node, s.Verdict, headline(*s), s.Endpoints.Ready, s.Endpoints.Total, routing)
				a.printWarnings(*s, all)
				a.printOpenDenials(*s, "weir flows denied --live")
			}
		}
		return nil
	})
	return cmp.Or(err, exitOf(statuses...))
}

// printStatusLine keeps the line breaks of an agent's message.
func (a *app) printStatusLine(format string, args ...any) {
	_ = a.stdout().print(strings.Split(fmt.Sprintf(format, args...), "\n")...)
}

// exitOf returns the error for the highest exit code of some agents. A nil status is not known.
func exitOf(statuses ...*gen.Status) (err error) {
	for _, s := range statuses {
		if s == nil || !s.Ready {
			return exitError(exitFailed)
		}
		if slices.ContainsFunc(s.Components, breaks) {
			err = errNo
		}
	}
	return err
}

func (a *app) printWarnings(s gen.Status, all bool) {
	kinds := map[string]int{}
	for _, p := range s.Components {
		kinds[p.Name]++
	}
	seen := map[string]int{}
	for _, p := range s.Components {
		if seen[p.Name]++; !all && kinds[p.Name] > fewAlike && seen[p.Name] > fewAlike {
			if seen[p.Name] == kinds[p.Name] {
				a.printStatusLine("%s: %d more; weir status --all lists them", p.Name, kinds[p.Name]-fewAlike)
			}
			continue
		}
		if p.State == gen.StateOk && p.Next != "" {
			a.printStatusLine("%s: %s; %s", p.Name, p.Message, p.Next)
		}
		a.printWarning(p, time.Now())
	}
}

// askStatus asks once, or until the agent is ready or the time is over.
func (a *app) askStatus(ctx context.Context, wait time.Duration) (gen.Status, error) {
	agent := a.agent()
	for deadline := time.Now().Add(wait); ; {
		s, err := agent.Status(ctx)
		if err == nil && s.Ready || time.Now().After(deadline) {
			return s, err
		}
		select {
		case <-ctx.Done():
			return s, ctx.Err()
		case <-time.After(statusPoll):
		}
	}
}

// breaks reports whether a part of the status breaks something.
func breaks(p gen.Component) bool {
	return p.State == gen.StateFailing || p.Breaks == gen.BreaksPods || p.Breaks == gen.BreaksEnforcement
}

// headline sums up the warnings in one sentence.
func headline(s gen.Status) string {
	count := map[gen.Breaks]int{}
	warnings := 0
	for _, p := range s.Components {
		if p.State == gen.StateWarning || p.State == gen.StateFailing {
			warnings++
			count[p.Breaks]++
		}
	}
	var parts []string
	var does string
	for _, b := range []gen.Breaks{gen.BreaksEnforcement, gen.BreaksPods, gen.BreaksNothing} {
		verb := "break"
		if count[b] == 1 {
			verb = "breaks"
		}
		if count[b] > 0 {
			does = fmt.Sprintf("%s %s", verb, b)
			parts = append(parts, fmt.Sprintf("%d %s", count[b], does))
		}
	}
	switch {
	case !s.Ready || warnings == 0 || len(parts) == 0:
		return s.Summary
	case len(parts) == 1:
		return fmt.Sprintf("%s, which %s", spell.Count(warnings, "warning"), does)
	}
	return fmt.Sprintf("%s: %s", spell.Count(warnings, "warning"), strings.Join(parts, ", "))
}

// printWarning prints a part of the status that is not well: the problem, its effect,
// its beginning, and the next step.
func (a *app) printWarning(p gen.Component, now time.Time) {
	if p.State == gen.StateOk {
		return
	}
	text := p.Message
	if p.Subject != "" && !strings.Contains(text, p.Subject) {
		text = p.Subject + ": " + text
	}
	a.printStatusLine("%s: %s: %s", p.Name, p.State, text)
	var facts []string
	if p.Breaks != "" {
		facts = append(facts, "breaks "+string(p.Breaks))
	}
	if !p.Since.IsZero() {
		facts = append(facts, fmt.Sprintf("since %s (%s)", p.Since.Local().Format(time.DateTime), age(now.Sub(p.Since))))
	}
	if len(facts) > 0 {
		facts = []string{strings.Join(facts, ", ")}
	}
	_ = a.stdout().printFinding("", facts, p.Next)
}

// age is a duration as people tell it.
func age(d time.Duration) string {
	switch {
	case d < time.Minute:
		return fmt.Sprintf("%d s", max(0, int(d/time.Second)))
	case d < time.Hour:
		return fmt.Sprintf("%d min", int(d/time.Minute))
	case d < 48*time.Hour:
		return fmt.Sprintf("%d h", int(d/time.Hour))
	}
	return spell.Count(int(d/(24*time.Hour)), "day")
}
