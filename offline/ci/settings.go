package ci

import (
	"context"
	"path/filepath"

	"github.com/weirnet/weir/offline/gate"
	"github.com/weirnet/weir/offline/lint"
	"github.com/weirnet/weir/pkg/util/spell"
)

// checkSettings shows how the change edits the settings. It may weaken them only if it changes nothing that they could hide.
func (r *run) checkSettings(ctx context.Context) (Step, error) {
	changed, err := r.sides.ChangedFiles(ctx)
	if err != nil {
		return Step{}, err
	}

	head, edits := r.sides.Head, r.sides.SettingsEdits
	file := head.FileName(filepath.Join(head.Path(), gate.FileName))
	step := Step{Result: Passed, Summary: spell.Count(len(edits), "change") + " of " + gate.FileName}
	for _, edit := range edits {
		remark := Remark{Rule: "settings", Level: lint.Note, File: file, Text: edit.Text}
		if edit.Weakens && len(changed) > 0 && !r.rules.AcceptSettings {
			step.Result = Failed
			remark.Level = lint.Error
			remark.Text += ", which may hide the change of " + spell.Printable(spell.FirstFew(changed, 2)) +
				"; merge the settings separately, at a time when all files that they name exist, or give --accept-settings"
		}
		step.Remarks = append(step.Remarks, remark)
	}
	return step, nil
}
