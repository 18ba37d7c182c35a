package cmd

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/weirnet/weir/api/v1/gen"
	"github.com/weirnet/weir/cli/recording"
	"github.com/weirnet/weir/pkg/util/spell"
)

// denialsPerClient keeps a scan from pushing the other clients off the screen.
const denialsPerClient = 10

func (a *app) flowsDenied() *cobra.Command {
	var q historyQuery
	c := &cobra.Command{
		Use:   "denied",
		Short: "list the denied connections that still lack a rule",
		Args:  exactArgs(0),
		Long: "The list has the denials of the last hour, each client with the command that allows just these. " +
			"A denial leaves the list once both ends allow it, a deny rule matches it, or an hour has passed since its last attempt.\n\n" +
			"Exit codes: 0 the list is empty; 1 it is not; 2 the denials of a node are missing. " +
			"See https://weirnet.github.io/weir/enforcement/#see-what-is-denied",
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

	a.stderr().warn(open.Warnings...)
	err = a.show(open, func() error {
		defer printCoverage(a.stderr(), open.Coverage)
		return printDenials(a.stdout(), open)
	})
	if err := cmp.Or(err, open.Unasked, q.checkCoverage(open.Coverage)); err != nil {
		return err
	}
	if len(open.Denials) > 0 {
		return errNo
	}
	return nil
}

// printDenials groups the denials by the command that allows them.
func printDenials(out stream, open recording.OpenDenials) (err error) {
	byCommand := map[string][]recording.OpenDenial{}
	for _, d := range open.Denials {
		byCommand[d.Group()] = append(byCommand[d.Group()], d)
	}

	total := spell.Count(len(open.Denials), "open denial")
	if open.Unasked != nil {
		total += " on the nodes that answered"
	}

	if out.isTerminal() {
		err = out.print(total)
	}
	for _, command := range slices.Sorted(maps.Keys(byCommand)) {
		err = cmp.Or(err, printDenialsOfClient(out, byCommand[command], open.Coverage.Until))
	}
	if !out.isTerminal() {
		err = cmp.Or(err, out.print(total))
	}
	return cmp.Or(err, out.print(unlistedDenials(open)...))
}

func printDenialsOfClient(out stream, group []recording.OpenDenial, now time.Time) (err error) {
	shown := group[:min(len(group), denialsPerClient)]
	var lines []string
	for _, d := range shown {
		lines = append(lines, denialLine(d, now))
	}

	const byHand = "add a rule to the host policy"
	switch command := recording.CommandFor(shown); {
	case !out.isTerminal():
		err = out.print(append(lines, "  to allow: "+cmp.Or(command, byHand))...)
	case command == "":
		err = out.answer("", lines, "to allow this, "+byHand)
	default:
		err = cmp.Or(out.answer("", lines, ""), out.printCommands("to get the rules that allow this, run:", command))
	}

	if err != nil || len(group) == len(shown) {
		return err
	}
	return out.print(fmt.Sprintf("  and %d more, which that command leaves denied; -o json lists all", len(group)-len(shown)))
}

func denialLine(d recording.OpenDenial, now time.Time) string {
	line := fmt.Sprintf("%s -> %s %s, at %s, %s ago",
		d.From, d.To, strings.TrimSpace(d.Port+" "+d.Request), strings.Join(d.At, " and "), age(now.Sub(d.Last)))
	if d.Engine != "" {
		line += ", blocked by " + d.Engine
	} else if d.BySwitch {
		line += ", passed only by the emergency switch"
	}
	if d.Forwarded {
		line += " (forwarded by a node, so the client may also be a pod or a node)"
	}
	if d.Unreviewed {
		line += " (not judged again, so it may be allowed by now)"
	}
	return line
}

// unlistedDenials says what the list leaves out.
func unlistedDenials(open recording.OpenDenials) (lines []string) {
	if open.Older > 0 {
		lines = append(lines, "not listed: "+spell.Count(open.Older, "earlier denial")+" without a rule; --since looks further back")
	}
	if open.ByRule > 0 {
		lines = append(lines, "not listed: "+spell.Count(open.ByRule, "connection")+" that a deny rule stops; see weir flows history")
	}
	if open.Gone > 0 {
		lines = append(lines, "not listed: "+spell.Count(open.Gone, "denial")+" of an earlier run, or of a deleted namespace or node; see weir flows history")
	}
	if open.Unknown > 0 { // a short Job may end before other nodes know it
		lines = append(lines, "not listed: "+spell.Count(open.Unknown, "denial")+" of a pod that the server's node did not know; see weir flows history")
	}
	if open.Engine != "" {
		lines = append(lines, "not listed: what "+open.Engine+" blocks of the calls from other nodes and from outside; see weir why")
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
