package ci

import (
	"context"

	"github.com/weirnet/weir/offline/gate"
	"github.com/weirnet/weir/offline/lint"
	"github.com/weirnet/weir/offline/render"
	"github.com/weirnet/weir/offline/rulediff"
	"github.com/weirnet/weir/offline/simulate"
	"github.com/weirnet/weir/offline/workspace"
	"github.com/weirnet/weir/pkg/source"
	"github.com/weirnet/weir/pkg/util/spell"
)

// NotJudgedRule is the rule of a remark about a change whose effect on verdicts is not known.
const NotJudgedRule = "not-judged"

// Rest is the part of a change that the verdicts of its two sides cannot show.
type Rest struct {
	Notes     []source.Problem // harmless or accepted changes
	NotJudged []source.Problem // changes that may alter a verdict
	Alone     []AloneDiff
	Variants  []VariantDiff
	Rules     []rulediff.Change // of NotJudged and Alone, as they are written
	Unread    []string          // the other changed files that were not read
	Settings  int               // the changes of the settings, unless a step of their own shows them
}

// AloneDiff is what a change does to a file that is judged apart from any cluster.
// It rests on assumptions, so it explains the change and never clears it.
type AloneDiff struct {
	File    string              `json:"file"`
	Reason  string              `json:"reason"` // why no deployed rendering covers the change
	Assumed []string            `json:"assumed,omitempty"`
	Diff    simulate.Difference `json:"diff"`
	Rules   []string            `json:"rules,omitempty"` // differences in words that Diff lacks
}

// Account returns the rest of a change. Its arguments and its error are those of Pair.CheckUnseen.
func Account(ctx context.Context, sides *workspace.Pair, refused []source.Problem, compared []workspace.Environment) (Rest, error) {
	unseen, err := sides.CheckUnseen(ctx, refused, compared)
	rest := Rest{Notes: unseen.Notes, NotJudged: unseen.NotJudged, Alone: explainAlone(sides.Head, unseen.Changes.Alone)}
	rest.Rules, rest.Unread = unseen.Changes.Rules, unseen.Changes.Unread
	rest.addVariants(sides.Head, unseen.Changes.Variants)
	return rest, err
}

// Differs reports whether a verdict differs under other values, or in a file that was judged alone.
func (r Rest) Differs() bool {
	return len(r.Alone) > 0 || !sumOf(r.Variants).Empty()
}

// MayAlterVerdicts reports whether a gate that forbids differences must fail.
func (r Rest) MayAlterVerdicts() bool { return len(r.NotJudged)+len(r.Alone) > 0 }

// Headline sums up a difference. It says "nothing differs" only if there is no rest, so every changed file was read.
func (r Rest) Headline(d simulate.Difference) string {
	counts := r.counts()
	if d.Empty() && len(r.Variants) > 0 {
		return "no verdict differs with the chosen values" + counts
	}
	if d.Empty() && r.MayAlterVerdicts() {
		return "no verdict differs in what was read" + counts
	}
	if d.Empty() && len(d.Rewritten) == 0 && counts != "" {
		return "no rule that was read has changed" + counts
	}
	return render.DiffHeadline(d) + counts
}

func (r Rest) counts() (text string) {
	if len(r.Variants) > 0 {
		text += "; with other values, " + render.DiffHeadline(sumOf(r.Variants))
	}
	if n := len(r.Alone); n > 0 {
		text += "; " + spell.Count(n, "change") + " judged alone"
	}
	if n := len(r.NotJudged); n > 0 {
		text += "; " + spell.Count(n, "change") + " not judged"
	}
	if n := len(r.Notes); n > 0 {
		text += "; " + spell.Count(n, "change") + " not compared"
	}
	if n := len(r.Unread); n > 0 {
		text += "; " + spell.Count(n, "changed file") + " not read"
	}
	if r.Settings > 0 {
		text += "; " + spell.Count(r.Settings, "change") + " of " + gate.FileName
	}
	return text
}

// Remarks returns one for each change that is not judged.
func (r Rest) Remarks(level lint.Severity) (remarks []Remark) {
	for _, p := range r.NotJudged {
		remarks = append(remarks, Remark{Rule: NotJudgedRule, Level: level, File: p.File, Line: p.Line, Text: "not judged: " + p.Text, Parts: partsOf(p)})
	}
	return remarks
}
