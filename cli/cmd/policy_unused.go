package cmd

import (
	"context"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"github.com/weirnet/weir/cli/folder"
	"github.com/weirnet/weir/internal/offline/inventory"
	"github.com/weirnet/weir/internal/offline/traffic"
	"github.com/weirnet/weir/pkg/offline/replay"
	"github.com/weirnet/weir/pkg/spell"
)

func (a *app) policyUnused() *cobra.Command {
	o := &offline{}
	var recorded replayFlags
	c := o.flags(&cobra.Command{
		Use:   "unused [FOLDER] --replay FILE",
		Short: "list the rules, peers and ports that no recorded connection needs",
		Long: "Judges the connections in FILE by the policies of FOLDER, and lists each allowing rule, peer and port that none of them\n" +
			"matches. Deny rules and host policies are never listed. A rule may serve something that did not happen while the\n" +
			"record was made, such as a failover, so read the last lines. Rules for webhooks, APIServices and public ports count\n" +
			"as used if weir policy suggest wrote them, or with --live. Exit code 1 if something is unused.",
		Example: "  weir policy unused policies --replay flows.jsonl   # some rules are unused (exit 1)",
		Args:    atMostArgs(1),
		RunE:    func(c *cobra.Command, args []string) error { return a.runUnused(c, o, recorded, args) },
	})

	c.Flags().StringVar(&recorded.file, "replay", "", "the `FILE` of weir flows history, or of events; - is the standard input")
	recorded.addCoverageFlag(c)
	return o.liveFlags(c)
}

func (a *app) runUnused(c *cobra.Command, o *offline, recorded replayFlags, args []string) error {
	if recorded.file == "" {
		return usageError{"give --replay FILE; weir flows history -o FILE writes one"}
	}
	f, err := o.readArgs(args)
	if err != nil {
		return err
	}

	in, err := a.recordedFile(recorded.file, c.InOrStdin()).Read()
	if err != nil {
		return err
	}
	coverage := in.Record.Summary("")
	if err := recorded.checkCoverage(coverage); err != nil {
		return err
	}
	connections := traffic.Join(in.Record.Rows())
	if len(connections) == 0 {
		return nothingJudged(recorded.file)
	}

	declared, err := a.declaredCalls(c.Context(), o, f, len(args) == 0)
	if err != nil {
		return err
	}
	unused, err := replay.FindUnused(slices.Concat(connections, declared), f.Sketch)
	if err != nil {
		return err
	}

	answer := map[string]any{"unused": append([]replay.Unused{}, unused...), "coverage": coverage}
	err = a.show(answer, func() error {
		defer printCoverage(a.out, coverage)
		return a.printUnused(unused, len(f.Sketch.Policies), len(connections))
	})
	if err == nil && len(unused) > 0 {
		return errNo
	}
	return err
}

// declaredCalls returns the calls that are certain, although no record may have them.
func (a *app) declaredCalls(ctx context.Context, o *offline, f *folder.Folder, pathMissing bool) (_ []*traffic.Connection, err error) {
	var cluster *inventory.Inventory
	var warnings []string
	if o.usesLive(pathMissing) {
		if cluster, warnings, err = o.live.cluster().Inventory(ctx); err != nil {
			return nil, err
		}
	}

	for _, w := range warnings {
		_, _ = fmt.Fprintln(a.errOut, "warning:", printable(w))
	}
	return cluster.Declared(f.Policies())
}

func (a *app) printUnused(unused []replay.Unused, policies, connections int) error {
	for _, u := range unused {
		what := "the rule"
		if u.Peer != "" {
			what = "the peer " + u.Peer
		} else if u.Port != "" {
			what = "the port " + u.Port
		}

		line := fmt.Sprintf("%s: no connection matches %s", u.Rule, what)
		if u.Caution != "" {
			line += "; " + u.Caution
		}
		_, _ = fmt.Fprintln(a.out, printable(line))
	}

	_, err := fmt.Fprintf(a.out, "%d unused in %s, by %s\n",
		len(unused), spell.Count(policies, "policy"), spell.Count(connections, "recorded connection"))
	return err
}
