package atomicfile

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
)

// Damage is the error for a state file that could not be used. It says where the file is
// now.
type Damage struct {
	Aside
	Err error // why
}

// Error names the file, the reason and the new path.
func (d *Damage) Error() string {
	if d.Path == d.Of {
		return fmt.Sprintf("%s cannot be used: %v", d.Of, d.Err)
	}
	return fmt.Sprintf("%s cannot be used: %v; it was renamed to %s", d.Of, d.Err, d.Path)
}

// Unwrap returns why the file could not be used.
func (d *Damage) Unwrap() error { return d.Err }

// Load reads a state file and gives its content to take. It sets the file aside and
// returns a Damage if it is not a regular file, belongs to another user, cannot be read,
// or if take returns an error; the caller then continues without it. A missing file is no
// damage. Load is for the file's only writer: it removes the temporary file of a killed
// Write, and sets a directory with that name aside, without a Damage.
func Load(path string, take func([]byte) error) *Damage {
	if i, err := os.Lstat(path + TempSuffix); err == nil && !i.IsDir() {
		_ = os.Remove(path + TempSuffix) // the next Write tries again
	}
	return LoadShared(path, take)
}

// LoadShared is Load for a file that another process may be writing. It leaves the temporary file.
func LoadShared(path string, take func([]byte) error) *Damage {
	if i, err := os.Lstat(path + TempSuffix); err == nil && i.IsDir() {
		_, _ = SetAside(path + TempSuffix) // if this fails, the next Write returns an error
	}
	data, err := readState(path)
	if errors.Is(err, fs.ErrNotExist) {
		if _, gone := os.Lstat(path); gone != nil {
			return nil
		} // otherwise it is a link to a missing file
	}
	if err == nil {
		err = take(data)
	}
	if err == nil {
		return nil
	}
	a, moved := SetAside(path)
	if moved != nil {
		err = errors.Join(err, fmt.Errorf("it cannot be set aside: %w", moved))
	}
	return &Damage{a, err}
}

func readState(path string) ([]byte, error) {
	info, err := Stat(path)
	if err != nil {
		return nil, err
	}
	if !info.Mode().IsRegular() { // reading a pipe would block
		return nil, errors.New("it is not a regular file")
	}
	if info.UID != 0 && info.UID != os.Geteuid() {
		return nil, fmt.Errorf("it belongs to user %d", info.UID)
	}
	return os.ReadFile(path)
}

// Dir makes a directory for state, with its parents. If something else has this name, it
// is set aside.
func Dir(path string, perm fs.FileMode) error {
	if _, err := os.Lstat(path); err == nil {
		if info, err := os.Stat(path); err == nil && info.IsDir() {
			return nil
		}
		if _, err := SetAside(path); err != nil {
			return err
		}
	}
	return os.MkdirAll(path, perm)
}

// DirSync does the same as Dir, and returns only when the names of the directory and its
// parents are on the disk, and also the names of all files that earlier processes have
// put into it.
func DirSync(path string, perm fs.FileMode) error { return dirSync(path, perm, (*os.File).Sync) }

func dirSync(path string, perm fs.FileMode, sync func(*os.File) error) error {
	made := []string{path}
	for dir := filepath.Dir(path); ; dir = filepath.Dir(dir) {
		made = append(made, dir) // also sync the existing parent, which gets a new name
		if info, err := os.Stat(dir); err == nil && info.IsDir() || dir == filepath.Dir(dir) {
			break
		}
	}
	if err := Dir(path, perm); err != nil {
		return err
	}
	for i := len(made) - 1; i >= 0; i-- {
		err := syncDir(made[i], sync)
		if err != nil && !errors.Is(err, syscall.EINVAL) { // some read-only file systems, for example around a mount point, do not support this
			return err
		}
	}
	return nil
}

// Private does the same as DirSync, for a directory with security-relevant state. The
// directory must belong to the caller or to root. If others may write into it, it gets
// the permissions perm. A shared directory with the sticky bit is refused.
func Private(path string, perm fs.FileMode) error {
	if err := DirSync(path, perm); err != nil {
		return err
	}
	info, err := Stat(path)
	if err != nil {
		return err
	}
	if info.UID != 0 && info.UID != os.Geteuid() {
		return fmt.Errorf("%s belongs to user %d, who could change the state in it; check its content, then remove it or give it to root (chown -R root %s)", path, info.UID, path)
	}
	switch mode := info.Mode(); {
	case mode&fs.ModeSticky != 0:
		return fmt.Errorf("%s is shared with other programs (it has the sticky bit); choose a separate directory", path)
	case mode.Perm()&0o022 != 0:
		return os.Chmod(path, mode.Perm()&perm)
	}
	return nil
}

// OpenLock opens a lock file, and makes it if it is missing. If something other than a
// file has this name, it is set aside.
func OpenLock(path string) (*os.File, error) {
	if i, err := os.Lstat(path); err == nil && !i.Mode().IsRegular() {
		if _, err := SetAside(path); err != nil {
			return nil, err
		}
	}
	return os.OpenFile(path, os.O_CREATE|os.O_RDWR|syscall.O_CLOEXEC, 0o600)
}
