package ci

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/weirnet/weir/offline/folder"
	"github.com/weirnet/weir/offline/lint"
	"github.com/weirnet/weir/offline/render"
	"github.com/weirnet/weir/offline/rulediff"
	"github.com/weirnet/weir/offline/simulate"
	"github.com/weirnet/weir/offline/workspace"
	"github.com/weirnet/weir/pkg/source"
	"github.com/weirnet/weir/pkg/util/spell"
)

// diff compares the chosen environment, and accounts for the changes that this cannot show.
func (r *run) diff(ctx context.Context) (Step, error) {
	step, err := r.compare(ctx)
	if err != nil {
		return Step{}, err
	}
	others, err := r.compareOthers(ctx)
	if err != nil {
		return Step{}, err
	}
	rest, unread := Account(ctx, r.sides, r.refused, others)
	rest.DropRepetitions(*step.Diff)

	var environments []EnvironmentDiff
	if r.others != nil {
		environments = r.others.Environments
	}
	r.changedRules = rest.ChangedRules(*step.Diff, environments)
	r.knowsRules = len(r.changedRules) > 0 || (unread == nil && step.Diff.Empty() && (r.others == nil || r.others.Result == Passed))

	if unread != nil && step.Diff.Empty() && !rest.MayAlterVerdicts() && !rest.Differs() {
		return Step{}, unread
	}

	rest.NotJudged = append(rest.NotJudged, r.besideFailingCharts(*step.Diff)...)

	level := lint.Warning
	if forbids := r.failOnDiff == "opens" || r.failOnDiff == "any"; forbids && rest.MayAlterVerdicts() {
		step.Result = Failed
		level = lint.Error
	}
	if r.failsOn(sumOf(rest.Variants)) {
		step.Result = Failed
	}

	step.Summary = r.headline(*step.Diff, rest)
	step.Remarks = slices.Concat(rest.Remarks(level), notesOf(rest.Notes), step.Remarks)
	step.Alone, step.Variants = rest.Alone, rest.Variants
	step.Unread = rest.Unread
	if unread != nil { // the reviewer still needs what was found
		step.Result, step.Error = Error, unread.Error()
		step.Summary = "could not compare everything; " + step.Summary
	}
	return step, nil
}

// headline sums up a difference, and claims no more than was compared.
func (r *run) headline(d simulate.Difference, rest Rest) string {
	othersDiffer := r.others != nil && (len(r.others.Environments) > 0 || r.others.Result != Passed)

	text := rest.Headline(d)
	if d.Empty() && othersDiffer {
		text = "no verdict differs in " + r.chosenName() + "; see the step others" + namesOf(r.others.Environments) + rest.counts()
	}
	if !folder.HasPolicy(r.head.Sketch) && len(rest.Variants) == 0 {
		text += "; no policy was read"
	}
	return text
}

// chosenName names the chosen environment as far as the settings do.
func (r *run) chosenName() string {
	options := r.sides.Head.RepoOptions()
	names := slices.Concat(options.Roots, options.OwnValues[max(0, len(options.OwnValues)-1):])
	if options.Destination != "" {
		names = []string{"cluster " + options.Destination}
	}
	if len(names) == 0 {
		return "the chosen environment"
	}
	return quoted(names)
}

func namesOf(environments []EnvironmentDiff) string {
	var names []string
	for _, e := range environments {
		names = append(names, e.Name)
	}
	if len(names) == 0 {
		return ""
	}
	return " for " + quoted(names)
}

// quoted keeps the user's names text, because a summary also stands in a table of Markdown.
func quoted(names []string) string {
	return "`" + strings.NewReplacer("`", "'", "|", "/").Replace(spell.Printable(spell.FirstFew(names, 3))) + "`"
}

// compare judges the verdicts of one environment, and sets r.base.
func (r *run) compare(context.Context) (Step, error) {
	base, err := r.readBase()
	if err != nil {
		return Step{}, fmt.Errorf("BASE: %w", err)
	}
	if r.chosen == nil { // a change may remove another environment
		if err := workspace.RefuseNoObjects("HEAD", base, r.head); err != nil {
			return Step{}, err
		}
	}
	r.base = base

	r.sides.Head.Warn(workspace.AddressWarning(r.head, "", "")...)
	madeUp := workspace.InferPods(base, r.head)
	d, err := Compare(base, r.head, nil)
	if err != nil {
		return Step{}, err
	}
	if r.newOnly && d.Empty() {
		madeUp = nil
	}

	return Step{
		Result:  resultOf(r.failsOn(d)),
		Summary: render.DiffHeadline(d),
		Remarks: notesOf(slices.Concat(madeUp, folder.PeerWarnings(r.head), workspace.AmbientWarning(r.sides.Head.Name(), r.head.Sketch))),
		Diff:    &d,
	}, nil
}

func (r *run) failsOn(d simulate.Difference) bool {
	switch r.failOnDiff {
	case "any":
		return !d.Empty()
	case "opens":
		return d.Opens()
	}
	return false
}

func notesOf(warnings []source.Problem) []Remark {
	var notes []Remark
	for _, p := range warnings {
		notes = append(notes, Remark{Rule: "validate", Level: lint.Note, File: p.File, Line: p.Line, Text: p.Text, Parts: partsOf(p)})
	}
	return notes
}

// Scope chooses the connections that are compared. It gets the clusters in which to look up names.
type Scope func(clusters ...*simulate.Cluster) (simulate.Query, error)

// compareAsWritten takes all policies of the folders for enforced.
func compareAsWritten(old, now *folder.Folder, scope Scope) (simulate.Difference, error) {
	var before *simulate.Cluster
	var oldErr error
	var both sync.WaitGroup
	both.Go(func() { before, oldErr = old.Cluster() })
	after, err := now.Cluster()
	both.Wait()
	if err := cmp.Or(oldErr, err); err != nil {
		return simulate.Difference{}, err
	}

	var query simulate.Query
	if scope != nil {
		if query, err = scope(before, after); err != nil {
			return simulate.Difference{}, err
		}
	}

	d, err := simulate.Diff(before, after, query)
	folder.DropRetired(&d, old, now)
	folder.ExplainMissedPods(&d, old, now)

	// No scope hides a rule whose Service or CIDR group was not read, because it may be for any end.
	if unresolved := folder.UnresolvedChanges(old, now); len(unresolved) > 0 {
		d.Uncertain = append(d.Uncertain, unresolved...)
		d.Rewritten = nil
		for _, u := range unresolved {
			d.Rules = append(d.Rules, rulediff.Change{Place: u.Policy, Verb: rulediff.Edits, Lines: u.Rules})
		}
	}
	return d, err
}
