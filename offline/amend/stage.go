package amend

import (
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/weirnet/weir/pkg/util/atomicfile"
)

// modeBits are the mode bits that a replaced file keeps.
const modeBits = os.ModePerm | os.ModeSetuid | os.ModeSetgid | os.ModeSticky

// stagedFile is an edit that only lacks its rename.
type stagedFile struct {
	temporary, target string
}

func (t *transaction) stage(e FileEdit) (s stagedFile, err error) {
	s.target = e.Path
	var old atomicfile.Info
	switch {
	case e.Creates:
		err = t.makeDirectory(filepath.Dir(e.Path))
	case !e.Deletes:
		s.target, old, err = replaceable(e.Path)
	}

	// The leading dot and the missing extension keep agents and kubectl from reading it.
	s.temporary = filepath.Join(filepath.Dir(s.target), ".weir-"+rand.Text())
	if err != nil || e.Deletes {
		return s, err
	}

	f, err := os.OpenFile(s.temporary, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o666)
	if err != nil {
		return s, err
	}
	t.onFailure(func() error { return os.Remove(s.temporary) })

	if e.Creates {
		inheritOwner(s.temporary)
	} else {
		err = errors.Join(keepOwner(s.temporary, old), f.Chmod(old.Mode()&modeBits))
	}
	if err == nil {
		_, err = f.Write(e.After)
	}
	return s, errors.Join(err, f.Sync(), f.Close())
}

// replaceable returns the file to which a path leads.
func replaceable(path string) (target string, info atomicfile.Info, err error) {
	if target, err = filepath.EvalSymlinks(path); err != nil {
		return "", info, err
	}

	info, err = atomicfile.Stat(target)
	if err == nil && info.Links > 1 {
		err = ErrLinked
	}
	return target, info, err
}

func (t *transaction) makeDirectory(dir string) error {
	if _, err := os.Stat(dir); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err := t.makeDirectory(filepath.Dir(dir)); err != nil {
		return err
	}
	if err := os.Mkdir(dir, 0o777); err != nil {
		return err
	}

	t.onFailure(func() error { return os.Remove(dir) })
	inheritOwner(dir)
	return nil
}

// keepOwner gives a new file the owner and group of the one that it replaces.
func keepOwner(path string, old atomicfile.Info) error {
	now, err := atomicfile.Stat(path)
	if err != nil || (now.UID == old.UID && now.GID == old.GID) {
		return err
	}
	if err := os.Lchown(path, old.UID, old.GID); err != nil {
		return fmt.Errorf("it cannot keep its owner (%w); run the command as that user", errors.Unwrap(err))
	}
	return nil
}

// inheritOwner serves the user who needs sudo for the agent's socket, and must still be able to edit the result.
func inheritOwner(path string) {
	if dir, err := atomicfile.Stat(filepath.Dir(path)); err == nil && os.Geteuid() == 0 {
		_ = keepOwner(path, dir) // some file systems have no owners
	}
}
