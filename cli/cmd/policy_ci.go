package cmd

import (
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/spf13/cobra"

	"github.com/weirnet/weir/offline/ci"
	"github.com/weirnet/weir/offline/gate"
	"github.com/weirnet/weir/offline/workspace"
)

// ciFlags are the flags of "weir policy ci".
type ciFlags struct {
	offline
	rules                  ci.Rules
	recorded               replayFlags
	junit, sarif, markdown string
}

func (a *app) policyCI() *cobra.Command {
	f := &ciFlags{}
	c := f.flags(&cobra.Command{Use: "ci BASE HEAD", Short: "validate, lint, test and diff a change in one run, without an agent", Args: exactArgs(2),
		Long: "BASE and HEAD are directories or files with the objects before and after a change. The command validates, lints and tests " +
			"HEAD, and compares it with BASE.\n\n" +
			"The exit code is 1 if HEAD is not valid, lint has a finding or a test fails. Differences fail the run only with " +
			"--fail-on-diff. The exit code is 2 if a step could not do its work. Reports are written in any case.\n\n" +
			"weir policy init saves the flags in the repository. https://weirnet.github.io/weir/ci/#github-actions has jobs for GitHub " +
			"Actions and GitLab." + "\n\n" +
			revisionHelp + "\n\n" + offlineHelp,
		Example: "  weir policy ci examples/ci/base examples/ci/green --junit weir.xml --sarif weir.sarif --markdown weir.md",
		RunE:    func(c *cobra.Command, args []string) error { return a.runCI(c, f, args[0], args[1]) }})

	reportsDone := groupFlags(c.Flags(), "Report flags")
	c.Flags().StringVar(&f.junit, "junit", "", "write every step and expectation as JUnit XML to this `FILE`; - is the standard output")
	c.Flags().StringVar(&f.sarif, "sarif", "", "write problems, findings and failed tests as SARIF to this `FILE`; - is the standard output")
	c.Flags().StringVar(&f.markdown, "markdown", "", "write a summary for a pull request to this `FILE`; - is the standard output")
	reportsDone()

	c.Flags().StringVar(&f.rules.FailOnDiff.Value, "fail-on-diff", "never", "when a difference fails the run: never, opens (something is newly allowed), or any")
	c.Flags().StringVar(&f.recorded.file, "replay", "", "also fail if HEAD newly denies a connection in this `FILE` of weir flows history, or of events")
	c.Flags().BoolVar(&f.rules.NewOnly.Value, "new-only", false, "print and fail on only the problems, findings and failed tests that the change adds")
	c.Flags().BoolVar(&f.rules.AcceptSettings, "accept-settings", false, "accept that the change weakens "+gate.FileName+" together with other edits")
	ignoreFlag(c, &f.rules.Ignore)
	f.recorded.addCoverageFlag(c)
	f.revisionFlags(c)
	return f.peerFlags(c)
}

func (a *app) runCI(c *cobra.Command, f *ciFlags, base, head string) error {
	if level := f.rules.FailOnDiff.Value; !slices.Contains(gate.DiffLevels, level) {
		return usageError{fmt.Sprintf("--fail-on-diff %q is not known; give never, opens or any", level)}
	}
	files := slices.DeleteFunc([]string{f.junit, f.sarif, f.markdown}, func(name string) bool { return name == "" })
	if len(slices.Compact(slices.Sorted(slices.Values(files)))) < len(files) {
		return usageError{"two reports have the same destination; give --junit, --sarif and --markdown different files"}
	}

	report := ciReport(a.judgeChange(c, f, base, head))

	err := errors.Join(a.writeReport(f.junit, report.junit), a.writeReport(f.sarif, report.sarif), a.writeReport(f.markdown, report.markdown))
	if !slices.Contains(files, "-") {
		err = errors.Join(err, a.show(report, func() error { return a.printCI(report) }))
	}

	for _, step := range report.Steps {
		if step.Result == ci.Error {
			err = errors.Join(err, fmt.Errorf("%s: %s", step.Name, step.Error))
		}
	}
	if err == nil && report.Result == ci.Failed {
		return errNo
	}
	return err
}

// judgeChange has a report for every failure, so that no report of an earlier run stays.
func (a *app) judgeChange(c *cobra.Command, f *ciFlags, base, head string) ci.Report {
	ctx := c.Context()
	rules := a.ciRules(f, c.InOrStdin())

	options, err := f.worldOptions()
	if err != nil {
		return ci.NotRun(ctx, err, rules)
	}
	sides, err := workspace.OpenChange(ctx, base, head, options)
	if err != nil {
		return ci.NotRun(ctx, err, rules)
	}
	defer closePair(c, sides)

	return ci.Run(ctx, sides, rules)
}

func (a *app) ciRules(f *ciFlags, stdin io.Reader) ci.Rules {
	rules := f.rules
	rules.NewOnly.Given = f.command.Flags().Changed("new-only")
	rules.FailOnDiff.Given = f.command.Flags().Changed("fail-on-diff")
	rules.Begin = a.progress.step
	if f.recorded.file != "" {
		rules.Replay = a.replayForCI(f.recorded, stdin)
	}
	return rules
}
