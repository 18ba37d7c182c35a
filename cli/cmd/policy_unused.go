package cmd

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/weirnet/weir/offline/amend"
	"github.com/weirnet/weir/offline/folder"
	"github.com/weirnet/weir/offline/inventory"
	"github.com/weirnet/weir/offline/proposal"
	"github.com/weirnet/weir/offline/replay"
	"github.com/weirnet/weir/offline/traffic"
	"github.com/weirnet/weir/pkg/policy/allowall"
	"github.com/weirnet/weir/pkg/util/spell"
)

func (a *app) policyUnused() *cobra.Command {
	o := &offline{}
	var recorded replayFlags
	var remove bool
	c := o.flags(&cobra.Command{
		Use:   "unused [DIR] --replay FILE",
		Short: "list the rules, peers and ports that no recorded connection needs",
		Long: "The connections in FILE are judged by the policies of DIR. Deny rules and host policies are never listed. " +
			"A rule may serve something that did not happen while the record was made, such as a failover, so read the last lines.\n\n" +
			"Rules for webhooks, APIServices and public ports count as used if weir policy suggest wrote them, or with --live. " +
			"So do its rules for DNS. Exit code 1 if something is unused.\n\n" +
			"With --live, the command also names the workloads that are gone: no pod, template or recorded connection matches them. " +
			"--remove takes only their rules out of the files, and exits with code 0.",
		Example: "  weir policy unused policies --replay flows.jsonl   # some rules are unused (exit 1)\n" +
			"  weir policy unused policies --live --replay month.jsonl.gz --remove   # (needs a cluster)",
		Args: atMostArgs(1),
		RunE: func(c *cobra.Command, args []string) error { return a.runUnused(c, o, recorded, remove, args) },
	})

	c.Flags().StringVar(&recorded.file, "replay", "", "the `FILE` of weir flows history, or of events; - is the standard input")
	c.Flags().BoolVar(&remove, "remove", false, "with --live: take the rules of the workloads that are gone out of DIR")
	recorded.addCoverageFlag(c)
	return o.liveFlags(c)
}

func (a *app) runUnused(c *cobra.Command, o *offline, recorded replayFlags, remove bool, args []string) error {
	if recorded.file == "" {
		return usageError{"give --replay FILE; weir flows history -o FILE writes one"}
	}
	isLive := o.usesLive(len(args) == 0)
	switch {
	case remove && (len(args) == 0 || folder.IsStream(args[0])):
		return usageError{"--remove changes files; give their directory"}
	case remove && !isLive:
		return usageError{"only the cluster can tell a workload that is gone from an idle one; give --live"}
	}

	f, err := o.readArgs(args)
	if err != nil {
		return err
	}
	f.Sketch.Policies = allowall.Without(f.Sketch.Policies)

	in, err := a.recordedFile(recorded.file, c.InOrStdin()).Read()
	if err != nil {
		return err
	}
	isPartial := in.Record.Namespace != ""
	if remove && isPartial {
		return fmt.Errorf("%s was saved with -n %s, so the workloads of other namespaces could look gone; save a record without -n",
			recorded.file, printable(in.Record.Namespace))
	}

	coverage := replay.CoverageOfChange(in.Record, f.Sketch.Policies, nil)
	if err := recorded.checkCoverage(coverage); err != nil {
		return err
	}
	connections := traffic.Join(in.Record.Rows())
	if len(connections) == 0 {
		return nothingJudged(recorded.file)
	}

	var cluster *inventory.Inventory
	var pods *amend.Census // nil unless all kinds of the cluster were read
	if isLive {
		var unread []string
		if cluster, unread, err = o.live.cluster().Inventory(c.Context()); err != nil {
			return err
		}
		a.stderr().warn(unread...)
		if unread == nil && !isPartial {
			pods = takeCensus(f, cluster, in.Record)
			for _, leftover := range proposal.Leftovers(withoutInferred(f.Sketch)) {
				a.stderr().warn(leftover.Warning())
			}
		}
	}

	if remove && pods == nil {
		return errors.New("a part of the cluster was not read, so a workload that exists could look gone; nothing was removed")
	} else if remove {
		return a.removeGone(o, args[0], pods, in.Record)
	}

	declared, err := cluster.Declared(f.Policies())
	if err != nil {
		return err
	}
	declared = append(declared, cluster.NewExamples(f.Sketch.Cluster).OfRoutes(connections)...)
	unused, err := replay.FindUnused(slices.Concat(connections, declared), f.Sketch)
	if err != nil {
		return err
	}

	answer := map[string]any{"unused": append([]replay.Unused{}, unused...), "coverage": coverage}
	var gone []string
	if pods != nil {
		gone = pods.Gone(withoutGuessed(o, args, f.Sketch.Policies))
		answer["gone"] = append([]string{}, gone...)
	}

	err = a.show(answer, func() error {
		defer printCoverage(a.stdout(), coverage)
		return a.printUnused(unused, gone, len(f.Sketch.Policies), len(connections))
	})
	if err == nil && len(unused) > 0 {
		return errNo
	}
	return err
}

func (a *app) printUnused(unused []replay.Unused, gone []string, policies, connections int) error {
	var lines []string
	for _, u := range unused {
		what := "the rule"
		if u.Peer != "" {
			what = "the peer " + u.Peer
		} else if u.Port != "" {
			what = "the port " + u.Port
		}

		line := fmt.Sprintf("%s: no connection matches %s", u.Rule, what)
		if u.BlockedBy != "" {
			line = fmt.Sprintf("%s: the connections that match %s are blocked by %s", u.Rule, what, u.BlockedBy)
		}
		if u.Caution != "" {
			line += "; " + u.Caution
		}
		lines = append(lines, line)
	}

	if gone != nil {
		lines = append(lines, "gone: "+strings.Join(gone, " ")+"; --remove takes their rules out of the files")
	}
	format := "%d unused in %s, by %s"
	if a.stdout().isTerminal() {
		format = "unused rules, peers or ports: %d in %s; judged by %s"
	}
	total := fmt.Sprintf(format, len(unused), spell.Count(policies, "policy"), spell.Count(connections, "recorded connection"))
	return a.stdout().printTotal(lines, total)
}
