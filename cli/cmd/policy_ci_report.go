package cmd

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"
	"unicode"

	"github.com/owenrumney/go-sarif/v3/pkg/report/v210/sarif"

	"github.com/weirnet/weir/cli/layout"
	"github.com/weirnet/weir/offline/ci"
	"github.com/weirnet/weir/offline/lint"
	"github.com/weirnet/weir/offline/render"
	"github.com/weirnet/weir/offline/rulediff"
	"github.com/weirnet/weir/offline/simulate"
	"github.com/weirnet/weir/offline/testfile"
	"github.com/weirnet/weir/pkg/util/spell"
)

// ciReport writes the answer of "weir policy ci" in its several forms.
type ciReport ci.Report

// listing holds the words in which the findings of a step are printed.
type listing struct {
	remark  func(ci.Remark) string
	changes func(simulate.Difference) string
}

// stepListing prints a step for JUnit, SARIF and Markdown, whose words stay as they were released.
func stepListing(s ci.Step) string {
	return listing{remark: remarkLine, changes: changesInReports}.step(s)
}

func remarkHead(r ci.Remark) string {
	place := r.File
	if r.Line > 0 {
		place += fmt.Sprintf(":%d", r.Line)
	}
	return fmt.Sprintf("%s: %s [%s]", place, r.Level, r.Rule)
}

func remarkLine(r ci.Remark) string {
	return remarkHead(r) + ": " + strings.ReplaceAll(r.Text, "\n", "\n  ") + "\n"
}

// step prints the remarks of a step, notes last, without control characters.
func (l listing) step(s ci.Step) string {
	var failures, notes strings.Builder
	for _, r := range s.Remarks {
		if r.Level == lint.Note {
			notes.WriteString(l.remark(r))
		} else {
			failures.WriteString(l.remark(r))
		}
	}
	return strings.Map(func(r rune) rune {
		if r != '\n' && unicode.IsControl(r) {
			return unicode.ReplacementChar
		}
		return r
	}, failures.String()+l.variantsText(s.Variants)+l.aloneText(s.Alone)+l.environmentsText(s.Environments)+unreadText(s.Unread)+notes.String())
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
func (l listing) variantsText(all []ci.VariantDiff) string {
	var b strings.Builder
	for _, v := range all {
		b.WriteString(variantHeading(v) + "\n")
		b.WriteString(indented(l.changes(v.Diff)))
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
func (l listing) aloneText(all []ci.AloneDiff) string {
	var b strings.Builder
	for _, alone := range all {
		b.WriteString(alone.File + ", judged alone because " + alone.Reason)
		if len(alone.Assumed) > 0 {
			b.WriteString("; assumed: " + strings.Join(alone.Assumed, ", "))
		}
		b.WriteByte('\n')

		if !alone.Diff.Empty() {
			b.WriteString(indented(l.changes(alone.Diff)))
		}
		for _, rule := range alone.Rules {
			b.WriteString("  " + rule + "\n")
		}
	}
	if len(all) > 0 {
		b.WriteString("For exact verdicts, give values that render the change: https://weirnet.github.io/weir/ci/#getting-past-the-gate\n")
	}
	return b.String()
}

// changesInReports prints a difference without its summary.
func changesInReports(d simulate.Difference) string {
	var b strings.Builder
	_ = render.DiffList(&b, d, true) // a Builder does not fail
	return b.String()
}

// environmentsText gives all headlines first, because a comment may have no room for the rest. Equal differences are printed once.
func (l listing) environmentsText(all []ci.EnvironmentDiff) string {
	var headlines, details strings.Builder
	firstWith := map[string]string{} // the name of an environment, by its text
	for _, e := range all {
		text := l.changes(e.Diff)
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

// printCI prints the result with a line for each step, and the details of the steps.
// In a pipe these lines come last, where scripts read them, and one line at the top names the steps that decide.
func (a *app) printCI(r ciReport) error {
	var details []string
	if len(r.Rules) > 0 {
		details = append(details, "== changed rules\n"+rulesText(r.Rules))
	}
	for _, s := range r.Steps {
		text := a.listing().step(s)
		if s.HasDiff() {
			text += a.changesText(*s.Diff)
		}
		if text != "" {
			details = append(details, "== "+s.Name+"\n"+text)
		}
	}

	var steps [][]string
	for _, s := range r.Steps {
		summary := summaryText(s)
		if s.Old > 0 && a.width > 0 {
			summary += "; not shown: " + spell.Count(s.Old, "item") + " that BASE has too"
		}
		steps = append(steps, []string{s.Name, s.Result, summary})
	}

	if a.width == 0 {
		return a.print(paragraphs(r.headline(), paragraphs(details...), layout.Table(steps[0], steps[1:], 0)+"result: "+r.Result))
	}

	answer := layout.Answer{Result: "result: " + r.Result, Evidence: []layout.Fact{{Items: steps}}, Hint: r.hint()}
	return a.print(paragraphs(answer.Text(0), paragraphs(details...)))
}

// hint says what to do about a difference that has failed.
func (r ciReport) hint() string {
	at := slices.IndexFunc(r.Steps, func(s ci.Step) bool { return s.Name == "diff" && s.Result == ci.Failed })
	switch {
	case at < 0:
		return ""
	case slices.ContainsFunc(r.Steps[at].Remarks, func(remark ci.Remark) bool { return remark.Rule == ci.NotJudgedRule }):
		return "Weir cannot compute the effect of a change that is not judged; review it yourself before you merge it"
	}
	return "the setting fail-on-diff stops such a change; narrow it, or have it reviewed and merge it despite this result"
}

// headline sums up the steps that did not pass, or else the difference.
func (r ciReport) headline() string {
	var deciding []string
	for _, s := range r.Steps {
		if s.Result == ci.Failed || s.Result == ci.Error {
			deciding = append(deciding, s.Name+" ("+summaryText(s)+")")
		} else if r.Result == ci.Passed && (s.Name == "diff" || s.Name == ci.CallsStep) {
			deciding = append(deciding, summaryText(s))
		}
	}
	return r.Result + ": " + strings.Join(deciding, ", ")
}

// summaryText leaves out the marks that keep names from being read as Markdown.
func summaryText(s ci.Step) string { return strings.ReplaceAll(s.Summary, "`", "") }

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

	// Code scanning knows only the files of the head, in which the lines of the base mean nothing.
	for i, remark := range remarks {
		if file, inBase := strings.CutPrefix(remark.File, r.BaseLabel); inBase && r.BaseLabel != "" {
			remarks[i].File, remarks[i].Line = file, 0
		}
	}

	run := sarifRun("weir policy ci", remarks)
	run.AddRule("validate").WithDescription("An object is not valid, or a part of the input is not read.")
	run.AddRule("lint").WithDescription("A check of lint was left out.")
	if slices.ContainsFunc(r.Steps, func(s ci.Step) bool { return s.Name == ci.CallsStep }) {
		run.AddRule(ci.CallsStep).WithDescription("The change adds a route, a monitor or an address whose call the policies deny.")
	}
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
