package cmd

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/weirnet/weir/api/v1/gen"
	"github.com/weirnet/weir/cli/internal/recording"
	"github.com/weirnet/weir/pkg/spell"
)

// denialsPerClient keeps a scan from pushing the other clients off the screen.
const denialsPerClient = 10

func (a *app) flowsDenied() *cobra.Command {
	var q historyQuery
	c := &cobra.Command{
		Use:   "denied",
		Short: "list the denied connections that still lack a rule",
		Args:  exactArgs(0),
		Long: "Lists the connections that were denied in the last hour, each client with the command that allows just these. A denial\n" +
			"leaves the list once a rule allows it, it succeeds, a deny rule matches it, or one of its ends is gone.\n" +
			"Exit codes: 0 the list is empty; 1 it is not; 2 the denials of a node are missing.\n" +
			"See https://weirnet.github.io/weir/denials/#see-what-is-denied",
		Example: "  weir flows denied --live -n shop   # (needs a cluster)",
		RunE:    func(c *cobra.Command, _ []string) error { return a.runFlowsDenied(c.Context(), &q) },
	}
	q.server.addFlags(c.Flags())
	q.flags(c, "only connections with an end in this `NAMESPACE`")
	return c
}

func (a *app) runFlowsDenied(ctx context.Context, q *historyQuery) error {
	agents, err := q.agents(a)
	if err != nil {
		return err
	}
	open, err := agents.OpenDenials(ctx, q.Query)
	if err != nil {
		return err
	}

	for _, w := range open.Warnings {
		_, _ = fmt.Fprintln(a.errOut, "warning:", printable(w))
	}
	err = a.show(open, func() error {
		defer printCoverage(a.errOut, open.Coverage)
		return writePrintable(a.out, append(denialLines(open), denialTotals(open)...))
	})
	if err := cmp.Or(err, open.Unasked, q.checkCoverage(open.Coverage)); err != nil {
		return err
	}
	if len(open.Denials) > 0 {
		return errNo
	}
	return nil
}

// denialLines groups the denials by the command that allows them.
func denialLines(open recording.OpenDenials) (lines []string) {
	byCommand := map[string][]recording.OpenDenial{}
	for _, d := range open.Denials {
		byCommand[d.Group()] = append(byCommand[d.Group()], d)
	}

	for _, command := range slices.Sorted(maps.Keys(byCommand)) {
		group := byCommand[command]
		shown := group[:min(len(group), denialsPerClient)]
		for _, d := range shown {
			line := fmt.Sprintf("%s -> %s %s, at %s, %s ago",
				d.From, d.To, strings.TrimSpace(d.Port+" "+d.Request), strings.Join(d.At, " and "), age(open.Coverage.Until.Sub(d.Last)))
			if d.Engine != "" {
				line += ", blocked by " + d.Engine
			} else if d.BySwitch {
				line += ", passed only by the emergency switch"
			}
			if d.Unreviewed {
				line += " (not judged again, so it may be allowed by now)"
			}
			lines = append(lines, line)
		}

		lines = append(lines, "  to allow: "+cmp.Or(recording.CommandFor(shown), "add a rule to the host policy"))
		if len(group) > len(shown) {
			lines = append(lines, fmt.Sprintf("  and %d more, which that command leaves denied; -o json lists all", len(group)-len(shown)))
		}
	}
	return lines
}

// denialTotals also says what the list leaves out.
func denialTotals(open recording.OpenDenials) []string {
	lines := []string{spell.Count(len(open.Denials), "open denial")}
	if open.Unasked != nil {
		lines[0] += " on the nodes that answered"
	}

	if open.Older > 0 {
		lines = append(lines, "not listed: "+spell.Count(open.Older, "earlier denial")+" without a rule; --since looks further back")
	}
	if open.ByRule > 0 {
		lines = append(lines, "not listed: "+spell.Count(open.ByRule, "connection")+" that a deny rule stops; see weir flows history")
	}
	if open.Gone > 0 { // a workload that is scaled to zero, or the pod of a workflow, may come back
		lines = append(lines, "not listed: "+spell.Count(open.Gone, "denial")+" whose client or server has no pod now; see weir flows history")
	}
	if open.Unknown > 0 { // a short Job may end before other nodes know it
		lines = append(lines, "not listed: "+spell.Count(open.Unknown, "denial")+" of a pod that the server's node did not know; see weir flows history")
	}
	if len(open.Audited) > 0 {
		lines = append(lines, "not listed: what audit mode lets through in "+spell.FirstFew(open.Audited, 5)+"; see weir check enforcement")
	}
	return lines
}

func (a *app) printOpenDenials(s gen.Status, command string) {
	if s.OpenDenials > 0 {
		_, _ = fmt.Fprintf(a.out, "open denials: %d; see %s\n", s.OpenDenials, command)
	}
}
