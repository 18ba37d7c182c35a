package cmd

import (
	"fmt"
	"slices"
	"strings"

	"github.com/weirnet/weir/cli/layout"
	"github.com/weirnet/weir/offline/ci"
	"github.com/weirnet/weir/offline/render"
	"github.com/weirnet/weir/offline/simulate"
	"github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/policy/whytext"
	"github.com/weirnet/weir/pkg/util/spell"
)

// listing returns the words for the text of "weir policy diff" and "weir policy ci".
func (a *app) listing() listing {
	return listing{remark: a.remarkText, changes: a.changesText}
}

// remarkText prints a remark. A pipe gets its place and its text on one line, which editors and CI systems link to the file.
func (a *app) remarkText(r ci.Remark) string {
	if r.Failure != nil {
		r.Text = r.Failure.Name() + "\n" + a.failureText(r.Failure.Problem, r.Failure.Result)
	}
	if a.width == 0 {
		return remarkLine(r)
	}

	parts := r.Parts.Or(r.Text)
	return remarkHead(r) + "\n" + indented(layout.Answer{Result: parts.Cause, Hint: parts.Advice()}.Text(0))
}

// changesText prints each change of a difference with its evidence, and then each hint once.
// Only the first line of a change is not indented.
func (a *app) changesText(d simulate.Difference) string {
	if d.Empty() {
		return changesInReports(d)
	}

	var text strings.Builder
	var hints []string
	for _, item := range render.DiffItems(d, a.width > 0) {
		answer := layout.Answer{Result: item.Text}
		if item.Change != nil {
			answer.Evidence = append(outcomeFacts(afterChange, item.Change.New), outcomeFacts(beforeChange, item.Change.Old)...)
		}
		for _, line := range item.Details {
			answer.Evidence = append(answer.Evidence, layout.Fact{Text: line})
		}
		if len(item.Uncertain) > 0 {
			answer.Evidence = append(answer.Evidence, layout.Fact{
				Text:  "this may also affect pods that are not in these files:",
				Items: slices.Collect(slices.Chunk(item.Uncertain, 1)),
			})
		}
		text.WriteString(answer.Text(0))

		if !slices.Contains(hints, item.Hint) {
			hints = append(hints, item.Hint)
		}
	}

	for _, hint := range hints {
		text.WriteString(indented(layout.Answer{Hint: hint}.Text(0)))
	}
	return text.String()
}

// tense holds the words for one side of a change.
type tense struct{ when, matches, selects, passes string }

var (
	beforeChange = tense{when: "before, ", matches: "matched", selects: "selected", passes: "passed"}
	afterChange  = tense{when: "now ", matches: "matches", selects: "selects", passes: "passes"}
)

// outcomeFacts lists the rules and policies behind a verdict. Those that decide in the same way share a heading.
func outcomeFacts(t tense, o simulate.Outcome) (facts []layout.Fact) {
	add := func(heading string, items ...[]string) {
		at := slices.IndexFunc(facts, func(f layout.Fact) bool { return f.Text == t.when+heading })
		if at < 0 {
			at, facts = len(facts), append(facts, layout.Fact{Text: t.when + heading})
		}
		for _, item := range items {
			if !slices.ContainsFunc(facts[at].Items, func(known []string) bool { return slices.Equal(known, item) }) {
				facts[at].Items = append(facts[at].Items, item)
			}
		}
	}

	decidedBy := whytext.Participle(o.Verdict) + " by:"
	for i, ref := range o.Refs {
		// The engine and the outcome's remark come at the end of each item.
		remark := spell.Printable(ref.EngineRemark() + o.Remark)
		ref.Engine = ""

		switch {
		case ref.Kind == types.KindPolicy:
			where := ref.Resource
			if ref.Line != 0 {
				where.Line = ref.Line
			}
			ref.Resource.File = ""
			add(decidedBy, placedItem(ref.String()+remark, where))

		case ref.Kind == types.KindDefaultDeny && ref.Order == nil:
			for _, policy := range ref.Isolated {
				add("no rule of these policies "+t.matches+":", placedItem(policy.String()+remark, policy))
			}

		case ref.Kind == types.KindNotIsolated && ref.Order != nil:
			add("every tier " + t.passes + " it on" + remark)
		case ref.Kind == types.KindNotIsolated:
			add("no policy " + t.selects + " the " + ref.Subject() + " in this direction" + remark)

		default:
			add(decidedBy, []string{spell.Printable(o.Rules[i])})
		}
	}

	if o.MoreRules > 0 {
		add(decidedBy, []string{spell.Count(o.MoreRules, "more rule")})
	}
	return facts
}

// placedItem returns the cells for a rule or a policy: its name, and its file and line if it has them.
func placedItem(name string, where types.Resource) []string {
	if where.File == "" || where.Line == 0 {
		return []string{spell.Printable(name)}
	}
	return []string{spell.Printable(name), spell.Printable(fmt.Sprintf("%s:%d", where.File, where.Line))}
}
