package cmd

import (
	"fmt"
	"slices"
	"strings"

	"github.com/weirnet/weir/cli/internal/ci"
	"github.com/weirnet/weir/pkg/offline/render"
	"github.com/weirnet/weir/pkg/offline/simulate"
	"github.com/weirnet/weir/pkg/spell"
)

// Limits in bytes, of all openings in a comment and of one.
const (
	maxOpenings    = 8000
	maxOpeningLine = 400
)

// openingsMarkdown lists the openings of all steps, one line each. It returns nothing if the comment begins with them anyway.
func openingsMarkdown(steps ...ci.Step) string {
	var lines []string
	seen := map[string]bool{}
	add := func(d simulate.Difference, place string) {
		for _, line := range openingsOf(d) {
			if !seen[line] {
				seen[line] = true
				lines = append(lines, spell.Printable(line+place))
			}
		}
	}

	for _, s := range steps {
		if s.Diff != nil {
			add(*s.Diff, "")
		}
		for _, e := range s.Environments {
			add(e.Diff, " (in "+e.Name+")")
		}
		for _, v := range s.Variants {
			add(v.Diff, " (in "+v.Chart+", with other values)")
		}
		for _, alone := range s.Alone {
			add(alone.Diff, " (in "+alone.File+", judged alone)")
		}
	}
	if len(lines) == 0 || !slices.ContainsFunc(steps, func(s ci.Step) bool { return errorLine(s)+stepListing(s) != "" }) {
		return ""
	}

	var b strings.Builder
	fmt.Fprintf(&b, "\n### %s\n\n", spell.Count(len(lines), "opening"))
	for i, line := range lines {
		if b.Len() > maxOpenings {
			fmt.Fprintf(&b, "\n**The comment has no room for %s.** The output of the command has all.\n", spell.Count(len(lines)-i, "further opening"))
			break
		}
		if len(line) > maxOpeningLine {
			line = strings.ToValidUTF8(line[:maxOpeningLine/2]+" ... "+line[len(line)-maxOpeningLine/2:], "")
		}
		b.WriteString("    " + line + "\n")
	}
	return b.String()
}

// openingsOf returns a line for each change that allows more, or may do so.
func openingsOf(d simulate.Difference) (lines []string) {
	if !d.Opens() {
		return nil
	}

	opening := simulate.Difference{
		NotAsked:   d.NotAsked,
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
