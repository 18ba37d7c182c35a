package cmd

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/weirnet/weir/api/v1/gen"
	"github.com/weirnet/weir/cli/internal/recording"
	"github.com/weirnet/weir/internal/offline/staged"
	"github.com/weirnet/weir/internal/offline/warnings"
	"github.com/weirnet/weir/pkg/spell"
)

// briefWarningWidth is the length of a shortened warning where there is no terminal.
const briefWarningWidth = 100

func (a *app) checkEnforcement() *cobra.Command {
	var query enforcementFlags
	c := &cobra.Command{
		Use:   "enforcement",
		Short: "list the connections that enforcement, new policies or an uninstall would end",
		Long: "The recorded and the open connections are judged by the policies in force, as if no pod were audited. " +
			"With -f, the policies of a file count too, and replace those of the same name. Nothing is applied.\n\n" +
			"NAMESPACE is that of the pod whose policy decides. A connection is cut if that policy denies it, or for any other drop reason. " +
			"It is reset if it must enter or leave the proxy, or needs a new lookup; its client can connect again at once. " +
			"The effect unjudged comes with its reason. \"no longer allowed\" names what the files take away, recorded or not.\n\n" +
			"Each kind of warning gets one line, and -o wide gives all details. Exit code 1 if enforcement would cut a connection.",
		Annotations: map[string]string{moreFormats: "wide"},
		Args:        exactArgs(0),
		Example:     "  weir check enforcement -n shop --since 7d\n  weir check enforcement --live -f policies/shop.yaml   # before you apply it (needs a cluster)",
		RunE:        func(c *cobra.Command, _ []string) error { return a.runCheckEnforcement(c, &query) },
	}

	c.Flags().StringArrayVarP(&query.files, "filename", "f", nil, "also judge by the policies in this `FILE` or directory; - is the standard input")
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

	err = a.show(outcome.Disruptions, func() error { return a.printDisruptions(outcome.Disruptions, outcome.Judged, q.Namespace) })
	err = cmp.Or(err, outcome.Unasked, q.checkCoverage(outcome.Coverage))
	err = cmp.Or(err, a.printRecordedCaveats(outcome, q))

	removes := q.failOnRemoval && len(outcome.Withdrawn) > 0
	if err == nil && (outcome.Cuts() || removes) {
		return errNo
	}
	return err
}

// printRecordedCaveats returns errNo if --require-settled is not met.
func (a *app) printRecordedCaveats(recorded recording.Outcome, q *enforcementFlags) error {
	out := a.stdout()
	if a.format == "json" {
		out = a.stderr()
	}

	for _, line := range recorded.Withdrawn {
		_ = out.print("no longer allowed: " + line)
	}

	causes := recorded.ByKind.Causes()
	isBrief := a.format == "table" && slices.ContainsFunc(causes, func(c warnings.Cause) bool { return c.Title != "" })
	if isBrief {
		for _, c := range causes {
			out.warn(c.Brief(cmp.Or(out.width, briefWarningWidth) - len("warning: ")))
		}
	} else {
		out.printCauses("warning: ", causes)
	}

	if a.format == "wide" {
		_ = out.print(recorded.Coverage.Lines()...)
	} else {
		printCoverage(out, recorded.Coverage)
	}

	err := q.reportSettled(out, recorded.Settled, false)
	if isBrief {
		_ = out.answer("", nil, "-o wide explains each warning, and says what to do")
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

func (a *app) printDisruptions(all []gen.Disruption, judged int, namespace string) error {
	if len(all) == 0 {
		scope := "and none of " + spell.Count(judged, "recorded one")
		if judged == 0 {
			scope = "but no recorded one was judged"
		} else if a.stdout().isTerminal() {
			scope = fmt.Sprintf("nor would a recorded one (%d judged)", judged)
		}
		if namespace != "" {
			scope += ", by the policies of namespace " + printable(namespace)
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
