package cmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"github.com/weirnet/weir/api/v1/gen"
	"github.com/weirnet/weir/cli/internal/workspace"
	"github.com/weirnet/weir/internal/history"
	"github.com/weirnet/weir/pkg/flow/filter"
	"github.com/weirnet/weir/pkg/offline/suggest"
)

func (a *app) policySuggest() *cobra.Command {
	var o suggest.Options
	c := &cobra.Command{Use: "suggest [FILE]", Short: "suggest policies that allow recorded flows",
		Long: "FILE is a history of weir flows history, or holds events of weir observe -o json, weir monitor -o json, an export or\n" +
			"hubble observe -o jsonpb; - or no FILE is the standard input. With --history, --since or --live the command reads the\n" +
			"agents' history instead, which has the last weeks and the open connections.\n" +
			"It prints policies as YAML, one for each workload. They apply to the pods and directions that were recorded, and allow\n" +
			"the connections that passed, also those that passed only in audit. Review the result: it allows unwanted ones too.\n" +
			"Selectors have the labels that name a workload, and others only to keep its neighbours out. With --live the policies also\n" +
			"allow what the cluster declares: webhooks, APIServices and public ports. Each rule has a comment with its evidence, and\n" +
			"the output ends with what stays open. --output-dir writes files, and replaces the policies of an earlier run. The command\n" +
			"replays the record against its output, and warns of each connection that it could not allow.\nSee https://weirnet.github.io/weir/suggest/#warnings\n" +
			"Denied connections are only counted. With --denied --for WORKLOAD it writes just the rules for that workload's denied calls.",
		Example: "  weir policy suggest flows.jsonl > policies/suggested.yaml\n" +
			"  weir policy suggest --live --denied --for shop/deploy/reviews --into policies/   # (needs a cluster)",
		Args: atMostArgs(1)}

	c.Flags().StringVar(&o.Kind, "kind", "", "NetworkPolicy or CiliumNetworkPolicy (default NetworkPolicy, if that kind can express the rules)")
	c.Flags().IntVar(&o.MaxAddresses, "max-addresses", 32, "list at most this many outside addresses one by one; if there are more, allow all outside addresses")
	c.Flags().StringSliceVar(&o.IgnoreLabels, "ignore-label", nil, "also leave these label keys out of selectors")
	c.Flags().StringSliceVar(&o.KeepLabels, "keep-label", nil, "select by these label keys, although they change with a release")
	c.Flags().BoolVar(&o.DNS, "dns", true, "allow DNS with the name servers in kube-system, even if it was not recorded")
	c.Flags().BoolVar(&o.Layout.Shared, "shared", false, "allow DNS and scrapes once for each namespace, and so also for new workloads")
	c.Flags().BoolVar(&o.Layout.DefaultDeny, "default-deny", false, "also isolate all other pods of each namespace, in both directions")
	c.Flags().String(outputDirFlag, "", "write `DIR`/NAMESPACE/WORKLOAD.yaml instead of printing; new policies are CiliumNetworkPolicies")

	var q historyQuery
	fromAgent := c.Flags().Bool("history", false, "read the agent's history instead of a file")
	q.flags(c, "suggest only policies for the pods of this `NAMESPACE`")

	var denied deniedFlags
	denied.add(c)
	var gate settledFlag
	gate.addSettledFlag(c)

	c.RunE = func(c *cobra.Command, args []string) (err error) {
		defer workspace.CollectLess()()

		output, err := openOutputDirectory(c, &o.Layout)
		if err != nil {
			return err
		}

		var in recording
		noInput := len(args) == 0 && term.IsTerminal(int(os.Stdin.Fd()))
		asksAgents := *fromAgent || !q.since.IsZero() || q.live.chosen() || (noInput && asPlugin())
		switch {
		case denied.given() && (output != nil || o.Layout.Shared || o.Layout.DefaultDeny):
			return usageError{"--denied only adds rules; leave out --output-dir, --shared and --default-deny, and give --into"}
		case denied.given():
			return a.runDenied(c, args, asksAgents, &q, &denied, o)
		case !asksAgents:
			in, err = a.readRecording(append(args, "-")[0], c.InOrStdin())
		case len(args) > 0:
			return usageError{"--history, --since and --live read from the agent; leave out FILE"}
		default:
			in, err = a.askForRecording(c.Context(), &q, slices.ContainsFunc(o.KeepLabels, history.IsReleaseKey))
		}
		if err != nil {
			return err
		}
		if err := q.checkCoverage(in.record.Summary(q.namespace)); err != nil {
			return err
		}

		in.output = output
		o.Namespace = q.namespace
		in.gate, in.source = gate, recordSource(asksAgents, q.cluster)
		return a.runSuggest(in, o)
	}
	return c
}

// nodeMissing begins the advice for a recording that lacks a node.
const nodeMissing = "the flows of a node are missing, so the policies could cut its pods off; to go on without them: "

// askForRecording falls back on the newest flows if the agents keep no history, or if labels are needed that it leaves out.
func (a *app) askForRecording(ctx context.Context, q *historyQuery, allLabels bool) (in recording, err error) {
	if in.record, err = q.ask(ctx, a); err != nil {
		return in, err
	}

	hasHistory := slices.ContainsFunc(in.record.Nodes, func(n history.Coverage) bool { return len(n.Watched) > 0 })
	missing := slices.IndexFunc(in.record.Nodes, func(n history.Coverage) bool { return len(n.Watched) == 0 })
	switch {
	case allLabels || !hasHistory:
		in, err = a.askForNewestFlows(ctx, q)
	case missing >= 0:
		n := in.record.Nodes[missing]
		err = fmt.Errorf("node %s: %s; %sweir flows history --live -o - | weir policy suggest", n.Node, n.Problem, nodeMissing)
	}

	if err == nil && q.cluster {
		err = in.addInventory(ctx, &q.live)
	}
	return in, err
}

func (a *app) askForNewestFlows(ctx context.Context, q *historyQuery) (recording, error) {
	query := flowQuery{since: q.since, deny: []filter.Filter{{"type": {"end", "agent"}}}}
	events, complete, err := a.bufferedFlows(ctx, &q.live, query)
	if err == nil && !complete {
		err = errors.New(nodeMissing + "weir observe --live --all -o json | weir policy suggest")
	}

	in := recordingOf(events)
	in.warnings = []string{"only the agents' newest flows were read, which on a busy node cover seconds; earlier and open connections are missing"}
	return in, err
}

// addInventory reads the cluster's objects. What cannot be read of them is only worth a warning.
func (in *recording) addInventory(ctx context.Context, live *liveCluster) error {
	cluster, warnings, err := live.cluster().Inventory(ctx)
	in.cluster = cluster
	in.warnings = append(in.warnings, warnings...)
	return err
}

// suggest returns the policies, with a warning for each connection that they do not allow.
func (in recording) suggest(o suggest.Options) (r suggest.Result, err error) {
	connections := in.connections(o.Namespace)
	if in.events == nil {
		r, err = suggest.FromHistory(connections, in.cluster, o)
		r.Notes = append(in.record.Summary(o.Namespace).Lines(), r.Notes...)
	} else {
		events := slices.DeleteFunc(in.events, func(e gen.Event) bool { return isIrrelevant(&e, o.Namespace) })
		r, err = suggest.FromEvents(events, in.cluster, o)
	}
	if err != nil {
		return r, err
	}

	denied, err := in.deniedWarnings(connections, r)
	if err != nil {
		return r, err
	}

	unallowed, err := suggest.Unallowed(connections, r.Objects)
	r.Warnings = slices.Concat(
		in.warnings,
		r.Warnings,
		unallowed,
		denied,
		in.cluster.Unseen(connections, o.Namespace),
		unseenStarts(in.cluster, in.record, o.Namespace),
	)
	return r, err
}

// touchesNamespace takes an empty namespace for all.
func touchesNamespace(from, to *history.End, namespace string) bool {
	return namespace == "" || from.Namespace() == namespace || to.Namespace() == namespace
}

// isIrrelevant reports whether no policy of the namespace can follow from an event.
func isIrrelevant(e *gen.Event, namespace string) bool {
	if e.Source.IP != "" {
		return !touchesNamespace(&history.End{Labels: e.Source.Labels}, &history.End{Labels: e.Destination.Labels}, namespace)
	}

	// A frame that the node cannot parse, such as IPv6 on a node without it, has no addresses.
	lacksAnEnd := len(e.Source.Labels) == 0 || len(e.Destination.Labels) == 0
	return e.Type == gen.EventDrop && e.Destination.IP == "" && lacksAnEnd
}

func (a *app) runSuggest(in recording, o suggest.Options) error {
	awaitSettled := in.judgeSettled(o)
	r, err := in.suggest(o)
	report, errSettled := awaitSettled()
	if err = cmp.Or(err, errSettled); err != nil {
		return err
	}
	if len(r.Objects) == 0 {
		return in.nothingToSuggest(r, o.Namespace)
	}

	if in.events == nil {
		printCoverage(a.errOut, in.record.Summary(o.Namespace))
	}
	for _, w := range r.Warnings {
		fmt.Fprintln(a.errOut, "warning:", printable(w))
	}
	if err := in.gate.reportSettled(a.errOut, report); err != nil {
		return err
	}

	answer := suggestionAsJSON(r)
	answer["settled"] = report
	switch {
	case in.output != nil:
		return a.writeSuggestion(in.output, r.Proposal, answer)
	case a.format == "json":
		return a.printJSON(answer)
	}
	return a.printSuggestedYAML(in, r, o.Namespace)
}

// nothingToSuggest says why a result has no policy.
func (in recording) nothingToSuggest(r suggest.Result, namespace string) error {
	switch {
	case len(r.Warnings) > len(in.warnings):
		return errors.New("there is nothing to suggest: " + printable(strings.Join(r.Warnings, "; ")))
	case namespace != "":
		return fmt.Errorf("no event is about a pod of the namespace %s, so there is nothing to suggest; check --namespace", namespace)
	}
	return fmt.Errorf("none of the %d events is about a pod, so there is nothing to suggest; "+
		"record with weir monitor -o json while the pods work", len(in.events))
}

// printSuggestedYAML puts the coverage, the notes and the warnings before the policies, and what stays open after them.
func (a *app) printSuggestedYAML(in recording, r suggest.Result, namespace string) error {
	var head []string
	if in.events == nil {
		head = in.record.Summary(namespace).Lines()
	}
	head = append(head, r.Proposal.Notes...)
	for _, w := range r.Warnings {
		head = append(head, "warning: "+w)
	}

	closing := closingLines(r.Proposal)
	out, err := r.Proposal.YAML(head, closing)
	if err != nil {
		return err
	}
	if _, err := a.out.Write(out); err != nil {
		return err
	}

	for _, line := range closing { // the output is usually a file
		fmt.Fprintln(a.errOut, printable(line))
	}
	return nil
}
