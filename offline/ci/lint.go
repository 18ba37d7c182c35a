package ci

import (
	"context"
	"fmt"
	"slices"

	"github.com/weirnet/weir/offline/gate"
	"github.com/weirnet/weir/offline/lint"
	"github.com/weirnet/weir/pkg/util/spell"
)

func (r *run) lint(context.Context) (Step, error) {
	if err := (gate.Settings{Ignore: r.rules.Ignore}).Check(); err != nil {
		return Step{}, fmt.Errorf("--%w", err)
	}
	result, err := Lint(r.sides.Head, r.rules.Ignore)
	if err != nil {
		return Step{}, err
	}

	var step Step
	found := result.Findings
	if r.newOnly {
		if found, step.Old, err = r.addedFindings(found); err != nil {
			return Step{}, err
		}
	}
	found = SumUpNotes(found)

	step.Remarks = LintRemarks(found)
	failing := 0
	for i, f := range found {
		if r.newOnly && f.Code.FailsWhenNew() {
			step.Remarks[i].Level = lint.Warning
		}
		if step.Remarks[i].Level != lint.Note {
			failing++
		}
	}
	for _, text := range result.LeftOut {
		step.Remarks = append(step.Remarks, Remark{Rule: "lint", Level: lint.Note, File: r.sides.Head.Name(), Text: text})
	}

	step.Result = resultOf(failing > 0)
	step.Summary = spell.Count(failing, "finding") + ", " + spell.Count(len(step.Remarks)-failing, "note")
	return step, nil
}

// addedFindings also returns how many the change does not add.
func (r *run) addedFindings(found []lint.Finding) (added []lint.Finding, old int, err error) {
	// The step validate has judged the errors.
	found = slices.DeleteFunc(found, func(f lint.Finding) bool { return f.Severity() == lint.Error })

	// A new environment inherits the findings of its bases.
	if r.baseEmpty && r.chosen != nil {
		return r.chosen.addedFindings(found)
	}
	if len(found) == 0 || r.baseEmpty {
		return found, 0, nil
	}

	before, err := Lint(r.sides.Base, r.rules.Ignore)
	if err != nil {
		return nil, 0, err
	}
	added = gate.AddedFindings(before.Findings, found)
	return added, len(found) - len(added), nil
}
