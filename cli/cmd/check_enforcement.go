package cmd

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/weirnet/weir/api/v1/gen"
	"github.com/weirnet/weir/cli/recording"
	"github.com/weirnet/weir/offline/staged"
	"github.com/weirnet/weir/pkg/history"
	"github.com/weirnet/weir/pkg/util/spell"
)

func (a *app) checkEnforcement() *cobra.Command {
	var query enforcementFlags
	c := &cobra.Command{
		Use:   "enforcement",
		Short: "list the connections that enforcement, new policies or an uninstall would end",
		Long: "The recorded and the open connections are judged by the policies in force, as if no pod were audited. " +
			"With -f, the policies, workloads, routes and monitors of a file count too, and replace those of the same name. Nothing is applied.\n\n" +
			"NAMESPACE is that of the pod whose policy decides. A connection is cut if that policy denies it, or for any other drop reason. " +
			"It is reset if it must enter or leave the proxy, or needs a new lookup; its client can connect again at once. " +
			"The effect unjudged comes with its reason. \"no longer allowed\" names what the files take away, recorded or not.\n\n" +
			"Each kind of warning gets one line, and -o wide gives all details. " +
			"Exit code 1 if enforcement would cut a connection, or if the call of a route, a monitor, an outside client or a configured address lacks a rule.",
		Annotations: map[string]string{moreFormats: "wide"},
		Args:        exactArgs(0),
		Example:     "  weir check enforcement -n shop --since 7d\n  weir check enforcement --live -f policies/shop.yaml   # before you apply it (needs a cluster)",
		RunE:        func(c *cobra.Command, _ []string) error { return a.runCheckEnforcement(c, &query) },
	}

	c.Flags().StringArrayVarP(&query.files, "filename", "f", nil, "also judge by the objects in this `FILE` or directory; - is the standard input")
	c.Flags().BoolVar(&query.failOnRemoval, "fail-on-removal", false, "exit with code 1 if the files stop allowing anything, even if it was not recorded")
	query.flags(c, "only what the policies of the pods in this `NAMESPACE` cause (default: all)")
	query.addSettledFlag(c)
	return c
}

// enforcementFlags are those of weir check enforcement.
type enforcementFlags struct {
	historyQuery
	settledFlag
	files         []string
	failOnRemoval bool
}

func (a *app) runCheckEnforcement(c *cobra.Command, q *enforcementFlags) error {
	if q.failOnRemoval && q.files == nil {
		return usageError{"--fail-on-removal compares files with the policies in force; give -f"}
	}
	agents, err := q.agents(a)
	if err != nil {
		return err
	}

	check := recording.Check{
		Query:      q.Query,
		SinceGiven: c.Flags().Changed("since"),
		Agents:     agents,
		Files:      policyFiles(c, q.files...),
	}
	outcome, err := check.Run(c.Context())
	if err != nil {
		return err
	}

	err = a.show(outcome.Disruptions, func() error { return a.printDisruptions(outcome.Result, q.Namespace) })
	err = cmp.Or(err, outcome.Unasked, q.checkCoverage(outcome.Coverage))
	err = cmp.Or(err, a.printRecordedCaveats(outcome, q))

	removes := q.failOnRemoval && len(outcome.Withdrawn) > 0
	if err == nil && (outcome.Cuts() || outcome.Fails() || removes) {
		return errNo
	}
	return err
}

// countEffects sums up the table of printDisruptions.
func countEffects(all []gen.Disruption) string {
	count := map[string]int{}
	for _, d := range all {
		count[d.Effect]++
	}

	text := spell.Count(count[staged.Cut], "kind") + " of connection would be cut"
	if n := count[staged.Reset]; n > 0 {
		text += fmt.Sprintf(", %d would be reset", n)
	}
	if n := count[staged.Unjudged]; n > 0 {
		text += fmt.Sprintf(", and %d could not be judged", n)
	}
	return text
}

func (a *app) printDisruptions(r staged.Result, namespace string) error {
	all := r.Disruptions
	if len(all) == 0 {
		span := history.FormatSpan(r.Coverage.Until.Sub(r.Coverage.From))
		scope := fmt.Sprintf("and none of %s (%s)", spell.Count(r.Judged, "recorded one"), span)
		if r.Judged == 0 {
			scope = "but no recorded one was judged"
		} else if a.stdout().isTerminal() {
			scope = fmt.Sprintf("nor would a recorded one (%d judged in %s)", r.Judged, span)
		}
		if namespace != "" {
			scope += ", by the policies of namespace " + printable(namespace)
		}
		if r.Fails() {
			scope += "; but the check fails:"
		}
		return a.stdout().print("no open connection would be cut or reset, " + scope)
	}

	if out := a.stdout(); out.isTerminal() {
		_ = out.print(countEffects(all)) // the table reports a failed write
	}

	var lines [][]string
	for _, d := range all {
		port := fmt.Sprintf("%d/%s", d.Port, d.Protocol)
		count := strconv.Itoa(d.Connections)
		if d.Reason != "" {
			d.Namespace = cmp.Or(d.Namespace, "(any)")
			d.Seen = "last at " + d.LastSeen.Local().Format("2006-01-02 15:04")
		}
		if d.Seen != "" {
			count = "-"
			d.Rule = strings.TrimPrefix(d.Request+": ", ": ") + d.Rule + "; " + d.Seen
		}
		lines = append(lines, []string{d.Namespace, d.At, d.Effect, printable(d.From), printable(d.To), port, count, printable(d.Rule)})
	}
	return a.rows("NAMESPACE AT EFFECT FROM TO PORT CONNECTIONS RULE", lines)
}
