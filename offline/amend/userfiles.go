package amend

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"

	"github.com/weirnet/weir/pkg/util/spell"
)

// ErrLinked refuses a file with several names, because only one of them would get the new text.
var ErrLinked = errors.New("has other names (hard links), which would keep the old text; change a copy, and copy its text back into the file")

// FileEdit is the change of one file.
type FileEdit struct {
	Path          string
	Before, After []byte
	Creates       bool // the file and its directory need not exist
	Deletes       bool // of a link, only the link goes
}

// Save makes all edits, or none.
func Save(edits ...FileEdit) error {
	var t transaction
	err := t.run(edits)
	if err == nil {
		return nil
	}

	if failed := t.undo(); failed != nil {
		return fmt.Errorf("%w; other files are changed already, and cannot be restored: %w", err, failed)
	}
	return err
}

// transaction remembers how to undo each of its steps.
type transaction struct {
	undos []func() error
}

func (t *transaction) onFailure(undo func() error) { t.undos = append(t.undos, undo) }

func (t *transaction) undo() error {
	var failures []error
	for _, undo := range slices.Backward(t.undos) {
		if err := undo(); !errors.Is(err, fs.ErrNotExist) { // a temporary file may have its final name already
			failures = append(failures, err)
		}
	}
	return errors.Join(failures...)
}

func (t *transaction) run(edits []FileEdit) error {
	staged := make([]stagedFile, len(edits))
	for i, e := range edits {
		err := e.checkUnchanged()
		if err == nil {
			staged[i], err = t.stage(e)
		}
		if err != nil {
			return e.failure(err)
		}
	}

	for i, e := range edits {
		if err := t.commit(e, staged[i]); err != nil {
			return e.failure(err)
		}
	}

	for i, e := range edits {
		if e.Deletes {
			_ = os.Remove(staged[i].temporary) // its hidden name keeps it from being read
		}
	}
	return nil
}

func (e FileEdit) failure(cause error) error {
	if errors.Is(cause, ErrLinked) {
		return fmt.Errorf("%s: %w", spell.Printable(e.Path), cause)
	}
	return fmt.Errorf("writing %s: %w", spell.Printable(e.Path), cause)
}

var errChanged = errors.New("it has changed meanwhile, so run the command again")

func (e FileEdit) checkUnchanged() error {
	if e.Creates {
		if _, err := os.Lstat(e.Path); err == nil {
			return errChanged
		}
		return nil
	}

	text, err := os.ReadFile(e.Path)
	if err == nil && !bytes.Equal(text, e.Before) {
		return errChanged
	}
	return err
}

// commit renames a staged file into its place, and notes how to undo that.
// It does not sync the directory, which Windows cannot. After a power cut, each file has its old text or its new one.
func (t *transaction) commit(e FileEdit, s stagedFile) error {
	from, to := s.temporary, s.target
	if e.Deletes {
		from, to = to, from
	}
	if err := os.Rename(from, to); err != nil {
		return err
	}

	t.onFailure(func() error {
		if e.Creates || e.Deletes {
			return os.Rename(to, from)
		}
		return Save(FileEdit{Path: e.Path, Before: e.After, After: e.Before})
	})
	return nil
}
