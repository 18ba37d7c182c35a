package cmd

import (
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/weirnet/weir/offline/ci"
	"github.com/weirnet/weir/offline/gate"
	"github.com/weirnet/weir/offline/lint"
	"github.com/weirnet/weir/offline/workspace"
	"github.com/weirnet/weir/pkg/source"
	"github.com/weirnet/weir/pkg/util/spell"
)

func (a *app) policyLint() *cobra.Command {
	var format string
	var ignore []string
	in := &input{}
	c := &cobra.Command{Use: "lint PATH...", Short: "find probable mistakes and dead rules in policies, without an agent",
		Long: "PATH is a file, a directory, or - for the standard input. The command looks for commonly misunderstood fields, rules that " +
			"match nothing, and rules that never decide because others do. It also reads the pods, namespaces and nodes.\n\n" +
			"The exit code is 1 if there is a finding. Notes, such as those about public address ranges, do not count.\n\n" +
			"Each finding has a code, which https://weirnet.github.io/weir/lint/#codes explains. To silence codes for an object, list them " +
			"in its annotation" + " " + lint.IgnoreAnnotation + ".\n\n" + repoHelp,
		Example: "  weir policy lint examples/shop\n  weir policy lint --format sarif policies > lint.sarif",
		Args: func(c *cobra.Command, args []string) error {
			if in.usesLive(len(args) == 0) {
				return nil
			}
			return atLeastArgs(1)(c, args)
		}}
	in.clusterNameFlag(c)
	c.Flags().StringVar(&format, "format", "", "text, json or sarif (default text, json with -o json)")
	ignoreFlag(c, &ignore)
	c.RunE = func(_ *cobra.Command, args []string) error { return a.runLint(in, args, format, ignore) }
	return in.peerFlags(in.aloneFlag(in.liveFlags(in.flags(c))))
}

func ignoreFlag(c *cobra.Command, codes *[]string) {
	c.Flags().StringSliceVar(codes, "ignore", nil, "do not report this `CODE` of lint for any object")
}

// lintReport is the answer as JSON.
type lintReport struct {
	Findings []lintFinding `json:"findings"`
	Notes    []lintFinding `json:"notes"` // they do not change the exit code
	Policies int           `json:"policies"`
	Pods     int           `json:"pods"`
	LeftOut  []string      `json:"leftOut"` // checks that were skipped, in words
}

type lintFinding struct {
	Code   string `json:"code"`
	Name   string `json:"name"`
	File   string `json:"file"`
	Line   int    `json:"line,omitempty"`
	Object string `json:"object,omitempty"`
	Field  string `json:"field,omitempty"`
	Reason string `json:"reason"`
	Fix    string `json:"fix"`
}

func (a *app) runLint(in *input, paths []string, format string, ignore []string) error {
	if format == "" {
		if format = "text"; a.format == "json" {
			format = "json"
		}
	}
	if format != "text" && format != "json" && format != "sarif" {
		return usageError{fmt.Sprintf("--format %q is not known; give text, json or sarif", format)}
	}
	if err := (gate.Settings{Ignore: ignore}).Check(); err != nil {
		return usageError{"--" + err.Error()}
	}
	if err := workspace.RefuseEmpty(paths...); err != nil {
		return err
	}
	options := in.options()
	sets, err := fileSets(paths)
	if err == nil && in.usesLive(len(paths) == 0) {
		options, err = in.withCluster(options)
		sets = [][]string{paths}
	}
	if err != nil {
		return err
	}
	var found []lint.Finding
	var ambient []source.Problem
	report := lintReport{Findings: []lintFinding{}, Notes: []lintFinding{}, LeftOut: []string{}}
	for _, s := range sets {
		side, err := workspace.Open(options, s...)
		if err != nil {
			return err
		}
		result, err := ci.Lint(side, ignore)
		if err != nil {
			return err
		}
		for _, text := range result.LeftOut {
			report.LeftOut = append(report.LeftOut, side.Name()+": "+text)
			printWarning(in.command, side.Name()+": "+text)
		}
		found = append(found, result.Findings...)
		ambient = append(ambient, result.Ambient...)
		report.Policies += result.Policies
		report.Pods += result.Pods
	}
	defer in.warn(ambient...)
	for _, f := range found {
		one := lintFinding{Code: f.Code.ID, Name: f.Code.Name, File: f.File, Line: f.Line, Field: f.Field, Reason: f.Reason, Fix: f.Fix}
		if f.Resource.Name != "" {
			one.Object = f.Resource.String()
		}
		if f.Severity() == lint.Note {
			report.Notes = append(report.Notes, one)
		} else {
			report.Findings = append(report.Findings, one)
		}
	}
	switch format {
	case "json":
		err = a.printJSON(report)
	case "sarif":
		err = writeSARIF(a.out, sarifRun("weir policy lint", ci.LintRemarks(found)))
	default:
		var findings []string
		for _, f := range ci.SumUpNotes(found) {
			if f.Line == 0 && f.Resource.Name != "" { // the place alone does not find it
				f.File += ": " + f.Resource.String()
			}
			findings = append(findings, a.lintFindingText(f))
		}
		last := counts(report.Policies, report.Pods, len(report.Findings), "finding")
		if len(report.Notes) > 0 {
			last += ", " + spell.Count(len(report.Notes), "note")
		}
		err = a.printResult(last, strings.Join(findings, ""))
	}
	if err == nil && len(report.Findings) > 0 {
		return errNo
	}
	return err
}

// lintFindingText prints a finding: on one line for a pipe, and with its fix as a hint for a terminal.
func (a *app) lintFindingText(f lint.Finding) string {
	if a.width == 0 {
		return f.String() + "\n"
	}
	r := ci.LintRemarks([]lint.Finding{f})[0]
	r.File, r.Rule = spell.Printable(r.File), f.Code.ID+" "+f.Code.Name
	return a.remarkText(r)
}

// counts is the result of a check: how many policies, pods and findings there
// are.
func counts(policies, pods, wrong int, what string) string {
	return spell.Count(policies, "policy") + ", " + spell.Count(pods, "pod") + ", " + spell.Count(wrong, what)
}
