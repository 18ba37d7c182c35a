package ci

import (
	"cmp"
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/weirnet/weir/offline/folder"
	"github.com/weirnet/weir/offline/gate"
	"github.com/weirnet/weir/offline/lint"
	"github.com/weirnet/weir/offline/workspace"
	"github.com/weirnet/weir/pkg/source"
	"github.com/weirnet/weir/pkg/util/spell"
)

// validate sets r.head if it passes.
func (r *run) validate(context.Context) (Step, error) {
	if err := r.sides.Head.RefuseBlank(); err != nil {
		return Step{}, err
	}
	if r.rules.Replay == nil {
		r.sides.AcceptFailingCharts()
	}
	if r.newOnly {
		return r.validateChange()
	}
	return r.validateAll()
}

func (r *run) validateAll() (Step, error) {
	snap, problems, err := r.sides.Head.Load()
	if err != nil {
		return Step{}, err
	}

	step := r.validation(snap, slices.Concat(problems, folder.CheckTests(snap), workspace.Warnings(snap.Gaps)))
	if step.Result == Passed {
		r.head, err = r.sides.Head.ReadComplete()
	}
	return step, err
}

// validateChange reports only what BASE lacks. What neither side can read passes here,
// and the step diff stops if the change touches it.
func (r *run) validateChange() (Step, error) {
	// HEAD names the cluster, although BASE is read first.
	if _, err := r.sides.Head.ClusterName(); err != nil {
		return Step{}, err
	}
	r.sides.AcceptFailingCommand()
	base, old, err := r.loadBase()
	if err != nil {
		return Step{}, fmt.Errorf("BASE: %w", err)
	}
	head, now, err := r.sides.Head.Load()
	if err != nil {
		return Step{}, err
	}
	r.refused = head.Refused
	r.baseEmpty = len(base.Objects)+len(old) == 0

	old = slices.Concat(old, folder.CheckTests(base))
	now = slices.Concat(now, folder.CheckTests(head))
	addedProblems := r.addedProblems(old, now)
	addedGaps := r.addedProblems(base.Gaps, head.Gaps)

	step := r.validation(head, slices.Concat(addedProblems, workspace.Warnings(addedGaps)))
	step.Old = len(now) + len(head.Gaps) - len(addedProblems) - len(addedGaps)
	if step.Result != Passed {
		return step, nil
	}
	if unread := len(source.Errors(head.Gaps)) + len(head.Refused); unread > 0 {
		step.Summary += fmt.Sprintf(", %d not read (see weir policy validate)", unread)
	}

	if r.head, err = r.sides.Head.Read(); err != nil {
		return step, err
	}
	if len(r.head.Peers) > 0 { // only the folders have their gaps
		old, err := r.readBase()
		if err != nil {
			return step, fmt.Errorf("BASE: %w", err)
		}
		addedGaps = r.addedProblems(old.Gaps, r.head.Gaps)
	}
	return step, r.sides.Head.RequireComplete(r.head, addedGaps)
}

// loadBase returns an empty snapshot for an empty folder. A wrong plain file would stop the
// comparison, so if BASE has one, the run goes on with sides that are read object by object.
func (r *run) loadBase() (*folder.Snapshot, []source.Problem, error) {
	snap, problems, err := r.sides.Base.LoadOrEmpty()
	if err != nil {
		return nil, nil, err
	}
	if hasWrongFile := len(source.Errors(problems)) > len(snap.Refused); !hasWrongFile {
		return snap, problems, nil
	}

	r.sides = r.sides.AlwaysRendered()
	return r.sides.Base.LoadOrEmpty()
}

// addedProblems knows an old problem again in the same file, or else in any.
func (r *run) addedProblems(old, now []source.Problem) []source.Problem {
	var replacements []string
	for _, side := range []*workspace.Side{r.sides.Base, r.sides.Head} {
		// This is how the names of the side's files begin.
		prefix := strings.TrimSuffix(side.FileName(filepath.Join(side.Path(), "x")), "x")
		if prefix != "" {
			replacements = append(replacements, prefix, "")
		}
	}
	withoutSide := strings.NewReplacer(replacements...).Replace

	byText := func(p source.Problem) string {
		return withoutSide(gate.WithoutPositions(fmt.Sprint(p.Warning, p.Field, p.Text)))
	}
	byFileAndText := func(p source.Problem) string { return withoutSide(p.File) + byText(p) }
	return gate.Added(old, now, byFileAndText, byText)
}

// validation returns the step for the problems of HEAD that count.
func (r *run) validation(snap *folder.Snapshot, problems []source.Problem) Step {
	var remarks []Remark
	for _, p := range problems {
		remark := Remark{
			Rule:  "validate",
			Level: lint.Error,
			File:  cmp.Or(p.File, r.sides.Head.Name()),
			Line:  p.Line,
			Text:  spell.Printable(strings.TrimPrefix(p.Field+": "+p.Text, ": ")),
			Parts: partsOf(p),
		}
		if p.Warning {
			remark.Level = lint.Note
		}
		remarks = append(remarks, remark)
	}

	wrong := len(source.Errors(problems))
	summary := spell.Count(len(snap.Policies), "policy") + ", " + spell.Count(len(snap.Pods), "pod") + ", " + spell.Count(wrong, "problem")
	return Step{Result: resultOf(wrong > 0), Summary: summary, Remarks: remarks}
}
