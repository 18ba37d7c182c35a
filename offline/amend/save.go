package amend

import (
	"cmp"
	"os"
	"slices"

	"github.com/weirnet/weir/pkg/labels"
)

// Change is a file that Save has written or deleted. A kustomization that only lists other files has no rules.
type Change struct {
	Path      string `json:"path"`
	Rules     int    `json:"rules"` // that were added
	IsNew     bool   `json:"new"`
	Removed   int    `json:"removed,omitempty"` // the rules that are gone, or have lost peers
	IsDeleted bool   `json:"deleted,omitempty"`

	IsUnlisted bool `json:"unlisted,omitempty"` // its kustomization does not deploy it, so the change has no effect yet
}

// Save writes all changed files, or none. A kustomization may add its labels to the selectors of a new rule,
// so pods has those that the rules must still match.
func (f *Folder) Save(pods []labels.LabelArray) (changes []Change, err error) {
	changed := slices.DeleteFunc(slices.Clone(f.files), func(file *file) bool { return !file.isChanged() })
	if len(changed) == 0 {
		return nil, nil
	}

	slices.SortFunc(changed, func(a, b *file) int { return cmp.Compare(a.path, b.path) })

	var edits []FileEdit
	for _, file := range changed {
		if info, err := os.Stat(file.path); err == nil && info.Mode()&0o200 == 0 {
			return nil, f.refuse("%s is read-only", file.path)
		}

		edits = append(edits, FileEdit{
			Path:    file.path,
			Before:  file.read,
			After:   file.encoded(),
			Creates: file.isNew,
			Deletes: file.isDeleted,
		})
		changes = append(changes, Change{
			Path:       file.path,
			Rules:      file.added,
			IsNew:      file.isNew,
			Removed:    file.removed,
			IsDeleted:  file.isDeleted,
			IsUnlisted: file.isUnlisted && !file.isDeleted,
		})
	}

	if err := f.verify(changed, edits, pods); err != nil {
		return nil, err
	}
	if err := Save(edits...); err != nil {
		return nil, err
	}
	return changes, nil
}
