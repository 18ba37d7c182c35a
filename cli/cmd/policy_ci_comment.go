package cmd

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/weirnet/weir/offline/ci"
	"github.com/weirnet/weir/offline/lint"
	"github.com/weirnet/weir/offline/render"
	"github.com/weirnet/weir/offline/rulediff"
	"github.com/weirnet/weir/offline/simulate"
	"github.com/weirnet/weir/pkg/util/spell"
)

// Limits of a comment. With them it fits on GitHub, which takes 65,536 characters.
const (
	maxRuleLines = 24
	maxLine      = 400 // bytes, as the rest
	maxOpenings  = 2500
	maxListing   = 3000 // of the failures of one step
	maxFolded    = 1500
)

// markdown writes the comment for a pull request: the changed rules, the results, and then the evidence.
// Text from the user's files stands only in code, which no text can end.
func (r ciReport) markdown(w io.Writer) error {
	var b strings.Builder
	fmt.Fprintf(&b, "## Network policy checks: %s\n%s\n| Step | Result | Summary |\n| --- | --- | --- |\n", r.Result, rulesMarkdown(r.Rules))
	for _, s := range r.Steps {
		result := s.Result
		if result == ci.Failed || result == ci.Error {
			result = "**" + result + "**"
		}
		fmt.Fprintf(&b, "| %s | %s | %s |\n", s.Name, result, s.Summary)
	}

	_, err := io.WriteString(w, b.String()+evidenceMarkdown(r.Rules, r.Steps...))
	return err
}

func rulesMarkdown(rules []rulediff.Change) string {
	if len(rules) == 0 {
		return ""
	}

	lines := ruleLines(rules, 6)
	text := "\n### Changed rules\n\n"
	for _, line := range lines[:min(len(lines), maxRuleLines)] {
		text += "    " + clipLine(line) + "\n"
	}
	if more := len(lines) - maxRuleLines; more > 0 {
		text += fmt.Sprintf("\n**The comment has no room for %s.** The output of the command has all.\n", spell.Count(more, "further line"))
	}
	return text
}

// evidenceMarkdown shows the verdicts, the openings elsewhere, and what fails. It folds all else away.
func evidenceMarkdown(rules []rulediff.Change, steps ...ci.Step) string {
	var verdicts, failures strings.Builder
	var notes, unread []string
	rest := otherVerdicts{seen: map[string]bool{}}

	for _, s := range steps {
		if s.Diff != nil && !s.Diff.Empty() {
			verdicts.WriteByte('\n')
			_ = render.DiffSummary(&verdicts, *s.Diff) // a Builder does not fail
			for _, line := range render.DiffLines(*s.Diff) {
				rest.seen[line] = true
			}
		}
		rest.addStep(s, rules)

		isNote := func(r ci.Remark) bool { return r.Level == lint.Note }
		failing := ci.Step{Remarks: slices.DeleteFunc(slices.Clone(s.Remarks), isNote)}
		if text := strings.TrimSpace(errorLine(s) + stepListing(failing)); text != "" {
			fmt.Fprintf(&failures, "\n### %s\n\n%s\n", s.Name, codeBlock(text, maxListing))
		}
		for _, r := range s.Remarks {
			if isNote(r) {
				notes = append(notes, strings.TrimSpace(stepListing(ci.Step{Remarks: []ci.Remark{r}})))
			}
		}
		unread = append(unread, s.Unread...)
	}

	text := verdicts.String() + openingsMarkdown(rest.openings) + failures.String()
	text += folded("Other environments and values", rest.lines)
	text += folded(spell.Count(len(notes), "note"), notes)
	if len(unread) > 0 {
		text += folded(spell.Count(len(unread), "changed file")+" not read", []string{spell.Printable(spell.FirstFew(unread, 10))})
	}
	return text
}

// otherVerdicts collects the changes outside the chosen environment, each once.
type otherVerdicts struct {
	seen     map[string]bool
	openings []string
	lines    []string // all else, below headings
}

func (o *otherVerdicts) addStep(s ci.Step, rules []rulediff.Change) {
	for _, e := range s.Environments {
		o.add(e.Diff, e.Name+": "+render.DiffHeadline(e.Diff), "in "+e.Name)
	}
	for _, v := range s.Variants {
		o.add(v.Diff, variantHeading(v), "in "+v.Chart+", with other values")
	}
	for _, a := range s.Alone {
		heading := a.File + ", judged alone because " + a.Reason
		if a.IsShownAsText(rules) {
			o.lines = append(o.lines, spell.Printable(heading))
			continue
		}
		o.add(a.Diff, heading, "in "+a.File+", judged alone")
		for _, rule := range a.Rules {
			o.lines = append(o.lines, "  "+rule)
		}
	}
}

func (o *otherVerdicts) add(d simulate.Difference, heading, place string) {
	for _, line := range openingsOf(d) {
		if !o.seen[line] {
			o.seen[line] = true
			o.openings = append(o.openings, spell.Printable(line+" ("+place+")"))
		}
	}

	o.lines = append(o.lines, spell.Printable(heading))
	for _, line := range render.DiffLines(d) {
		if !o.seen[line] {
			o.seen[line] = true
			o.lines = append(o.lines, "  "+clipLine(line))
		}
	}
}

func openingsMarkdown(lines []string) string {
	if len(lines) == 0 {
		return ""
	}

	var b strings.Builder
	fmt.Fprintf(&b, "\n### %s\n\n", spell.Count(len(lines), "opening"))
	for i, line := range lines {
		if b.Len() > maxOpenings {
			fmt.Fprintf(&b, "\n**The comment has no room for %s.** The output of the command has all.\n", spell.Count(len(lines)-i, "further opening"))
			break
		}
		b.WriteString("    " + clipLine(line) + "\n")
	}
	return b.String()
}

func clipLine(line string) string {
	if len(line) <= maxLine {
		return line
	}
	return strings.ToValidUTF8(line[:maxLine/2]+" ... "+line[len(line)-maxLine/2:], "")
}

func folded(title string, lines []string) string {
	if len(lines) == 0 {
		return ""
	}
	return "\n<details><summary>" + title + "</summary>\n\n" + codeBlock(strings.Join(lines, "\n"), maxFolded) + "\n\n</details>\n"
}

// codeBlock indents a listing for Markdown, and cuts a long one.
func codeBlock(text string, most int) string {
	text = "    " + strings.NewReplacer("\n", "\n    ", "\r", "").Replace(text)
	if len(text) > most {
		return strings.ToValidUTF8(text[:most], "") + "\n\nThe output of the command has the rest."
	}
	return text
}

// openingsOf returns a line for each change that allows more, or may do so.
func openingsOf(d simulate.Difference) (lines []string) {
	if !d.Opens() {
		return nil
	}

	opening := simulate.Difference{
		NotAsked:   d.NotAsked,
		MadeUp:     d.MadeUp,
		Changes:    slices.DeleteFunc(slices.Clone(d.Changes), func(c simulate.Change) bool { return c.Risk == simulate.Closed }),
		Isolations: slices.DeleteFunc(slices.Clone(d.Isolations), func(i simulate.IsolationChange) bool { return i.Isolated }),
		Moved:      slices.DeleteFunc(slices.Clone(d.Moved), func(p simulate.MovedPod) bool { return !p.HostNetwork }),
		Edits:      slices.DeleteFunc(slices.Clone(d.Edits), func(e simulate.RuleEdit) bool { return !e.MayOpen }),
		Gateways:   slices.DeleteFunc(slices.Clone(d.Gateways), func(g simulate.GatewayChange) bool { return !g.MayOpen }),
		Unmatched:  slices.DeleteFunc(slices.Clone(d.Unmatched), func(u simulate.UnmatchedChange) bool { return !u.MayOpen }),
		Uncertain:  slices.DeleteFunc(slices.Clone(d.Uncertain), func(u simulate.UncertainChange) bool { return !u.MayOpen }),
	}
	return render.DiffLines(opening)
}
