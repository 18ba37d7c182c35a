package cmd

import (
	"bufio"
	"cmp"
	"fmt"
	"io"
	"strings"
	"text/tabwriter"
	"unicode"

	"github.com/owenrumney/go-sarif/v3/pkg/report/v210/sarif"

	"github.com/weirnet/weir/cli/internal/ci"
	"github.com/weirnet/weir/internal/offline/rulediff"
	"github.com/weirnet/weir/pkg/offline/lint"
	"github.com/weirnet/weir/pkg/offline/render"
	"github.com/weirnet/weir/pkg/offline/simulate"
	"github.com/weirnet/weir/pkg/offline/testfile"
	"github.com/weirnet/weir/pkg/spell"
)

// ciReport writes the answer of "weir policy ci" in its several forms.
type ciReport ci.Report

// stepListing prints the remarks of a step, notes last, without control characters.
func stepListing(s ci.Step) string {
	var failures, notes strings.Builder
	for _, r := range s.Remarks {
		b, place := &failures, r.File
		if r.Level == lint.Note {
			b = &notes
		}
		if r.Line > 0 {
			place += fmt.Sprintf(":%d", r.Line)
		}
		fmt.Fprintf(b, "%s: %s [%s]: %s\n", place, r.Level, r.Rule, strings.ReplaceAll(r.Text, "\n", "\n  "))
	}
	return strings.Map(func(r rune) rune {
		if r != '\n' && unicode.IsControl(r) {
			return unicode.ReplacementChar
		}
		return r
	}, failures.String()+variantsText(s.Variants)+aloneText(s.Alone)+environmentsText(s.Environments)+unreadText(s.Unread)+notes.String())
}

// ruleLines prints each change below its heading, with at most so many peers, ports, and lines of a text.
func ruleLines(rules []rulediff.Change, most int) (lines []string) {
	heading := ""
	for _, c := range rules {
		if c.Heading() != heading {
			heading = c.Heading()
			lines = append(lines, spell.Printable(heading))
		}

		words := c.Words(most)
		for _, line := range words[:min(len(words), 2*most)] {
			lines = append(lines, "  "+spell.Printable(strings.ReplaceAll(line, "\t", " ")))
		}
		if more := len(words) - 2*most; more > 0 {
			lines = append(lines, "  and "+spell.Count(more, "more line"))
		}
	}
	return lines
}

// rulesText indents every line, because scripts take each other one for a change of a verdict.
func rulesText(rules []rulediff.Change) string {
	var b strings.Builder
	for _, line := range ruleLines(rules, 20) {
		b.WriteString("    " + line + "\n")
	}
	return b.String()
}

func unreadText(files []string) string {
	if len(files) == 0 {
		return ""
	}
	return "changed, but not read: " + spell.Printable(spell.FirstFew(files, 10)) + "\n"
}

// variantsText prints the differences of charts below the values with which they were rendered.
func variantsText(all []ci.VariantDiff) string {
	var b strings.Builder
	for _, v := range all {
		b.WriteString(variantHeading(v) + "\n")
		for line := range strings.Lines(changesText(v.Diff)) {
			b.WriteString("  " + line)
		}
	}
	return b.String()
}

func variantHeading(v ci.VariantDiff) string {
	values := v.Values
	if v.ValuesFile != "" {
		values = append([]string{v.ValuesFile}, values...)
	}

	text := "the chart " + v.Chart + ", rendered with " + cmp.Or(strings.Join(values, ", "), "its own values")
	if len(v.LeftOut) > 0 {
		text += "; left out because they fail: " + spell.FirstFew(v.LeftOut, 3)
	}
	return spell.Printable(text)
}

// aloneText prints the differences of each file that was judged alone, below its assumptions.
func aloneText(all []ci.AloneDiff) string {
	var b strings.Builder
	for _, alone := range all {
		b.WriteString(alone.File + ", judged alone because " + alone.Reason)
		if len(alone.Assumed) > 0 {
			b.WriteString("; assumed: " + strings.Join(alone.Assumed, ", "))
		}
		b.WriteByte('\n')

		if !alone.Diff.Empty() {
			for line := range strings.Lines(changesText(alone.Diff)) {
				b.WriteString("  " + line)
			}
		}
		for _, rule := range alone.Rules {
			b.WriteString("  " + rule + "\n")
		}
	}
	if len(all) > 0 {
		b.WriteString("For exact verdicts, give values that render the change: https://weirnet.github.io/weir/charts-alone/#getting-past-the-gate\n")
	}
	return b.String()
}

// changesText prints a difference without its summary.
func changesText(d simulate.Difference) string {
	var b strings.Builder
	_ = render.DiffList(&b, d, true) // a Builder does not fail
	return b.String()
}

// environmentsText gives all headlines first, because a comment may have no room for the rest. Equal differences are printed once.
func environmentsText(all []ci.EnvironmentDiff) string {
	var headlines, details strings.Builder
	firstWith := map[string]string{} // the name of an environment, by its text
	for _, e := range all {
		text := changesText(e.Diff)
		if name, known := firstWith[text]; known {
			fmt.Fprintf(&headlines, "%s: the same as %s\n", e.Name, name)
			continue
		}
		firstWith[text] = e.Name
		fmt.Fprintf(&headlines, "%s: %s\n", e.Name, render.DiffHeadline(e.Diff))
		fmt.Fprintf(&details, "-- %s\n%s", e.Name, text)
	}
	return headlines.String() + details.String()
}

// errorLine ends the error of a step with a line break, because findings may follow it.
func errorLine(s ci.Step) string {
	if s.Error == "" {
		return ""
	}
	return s.Error + "\n"
}

// stepDetails returns the remarks and differences of a step in full.
func stepDetails(s ci.Step) string {
	var b strings.Builder
	b.WriteString(stepListing(s))
	if s.HasDiff() {
		_ = render.DiffText(&b, *s.Diff) // a Builder does not fail
	}
	return b.String()
}

// text prints the details of all steps, and ends with one line for each.
func (r ciReport) text(w io.Writer) error {
	b := bufio.NewWriter(w)
	if len(r.Rules) > 0 {
		fmt.Fprintf(b, "== changed rules\n%s\n", rulesText(r.Rules))
	}
	for _, s := range r.Steps {
		if text := stepDetails(s); text != "" {
			fmt.Fprintf(b, "== %s\n%s\n", s.Name, text)
		}
	}
	table := tabwriter.NewWriter(b, 0, 0, 2, ' ', 0)
	for _, s := range r.Steps {
		fmt.Fprintf(table, "%s\t%s\t%s\n", s.Name, s.Result, s.Summary)
	}
	if err := table.Flush(); err != nil {
		return err
	}
	fmt.Fprintln(b, "result:", r.Result)
	return b.Flush()
}

// junit has a case for each expectation, and one for each other step that ran.
func (r ciReport) junit(w io.Writer) error {
	report := newReport()
	for _, s := range r.Steps {
		if report.Suites = append(report.Suites, s.Suites...); s.Suites != nil || s.Result == ci.Skipped {
			continue
		}
		c := testfile.Case{Name: s.Name, Broken: s.Result == ci.Error}
		if s.Result != ci.Passed {
			c.Problem, c.Detail = s.Summary, errorLine(s)+stepDetails(s)
		}
		report.Suites = append(report.Suites, testfile.Suite{Name: s.Name, Path: "weir policy ci", Cases: []testfile.Case{c}})
	}
	return report.JUnit(w)
}

// sarif leaves out the differences, which belong to no single line of a file.
func (r ciReport) sarif(w io.Writer) error {
	var remarks []ci.Remark
	invocation := sarif.NewInvocation().WithExecutionSuccessful(r.Result != ci.Error)
	for _, s := range r.Steps {
		if remarks = append(remarks, s.Remarks...); s.Result == ci.Error {
			invocation.AddToolExecutionNotification(sarif.NewNotification().WithLevel("error").WithMessage(sarif.NewTextMessage(s.Name + ": " + s.Error)))
		}
		for _, alone := range s.Alone {
			text := stepListing(ci.Step{Alone: []ci.AloneDiff{alone}})
			remarks = append(remarks, ci.Remark{Rule: "judged-alone", Level: lint.Warning, File: alone.File, Text: strings.TrimSpace(text)})
		}
		for _, v := range s.Variants {
			if v.Diff.Opens() {
				text := stepListing(ci.Step{Variants: []ci.VariantDiff{v}})
				remarks = append(remarks, ci.Remark{Rule: "other-values", Level: lint.Warning, File: v.File, Text: strings.TrimSpace(text)})
			}
		}
		remarks = append(remarks, unjudgedObjects(s)...)
	}
	run := sarifRun("weir policy ci", remarks)
	run.AddRule("validate").WithDescription("An object is not valid, or a part of the input is not read.")
	run.AddRule("lint").WithDescription("A check of lint was left out.")
	run.AddRule("settings").WithDescription("The change edits the settings of this check.")
	run.AddRule(ci.NotJudgedRule).WithDescription("A change may alter a verdict, and its effect is not known.")
	run.AddRule("judged-alone").WithDescription("A change alters the policies of a chart, which was rendered under assumptions.")
	run.AddRule("other-values").WithDescription("A change of a chart allows more under other values than the chosen ones.")
	run.AddRule("test").WithDescription("An expectation of a PolicyTest is not met.")
	return writeSARIF(w, run.AddInvocation(invocation))
}

// unjudgedObjects returns the changes that a difference lists as not judged.
func unjudgedObjects(s ci.Step) (remarks []ci.Remark) {
	if s.Diff == nil {
		return nil
	}

	for _, u := range s.Diff.Unmatched {
		if u.Reason != "" {
			remarks = append(remarks, ci.Remark{Rule: ci.NotJudgedRule, Level: lint.Warning, File: u.File, Line: u.Line, Text: u.Policy + " " + u.Reason})
		}
	}
	return remarks
}
