package atomicfile

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

// asideMark stands between a file's name and the time when it was set aside.
const (
	asideMark = ".bad-"
	asideTime = "20060102T150405.000000000"
	formerEnd = ".damaged" // suffix that older versions used
)

// Aside is a damaged file or directory that was renamed in its folder.
type Aside struct {
	Path  string    // where it is now
	Of    string    // where it was
	Since time.Time // UTC; zero if its name has no time
}

// SetAside renames a file or directory, so that a new one can take its place and nothing
// is lost.
func SetAside(path string) (Aside, error) {
	now := time.Now().UTC()
	a := Aside{Path: path + asideMark + now.Format(asideTime), Of: path, Since: now}
	if err := os.Rename(path, a.Path); err != nil {
		return Aside{Path: path, Of: path, Since: now}, err
	}
	return a, nil
}

// ListAside finds all files that were set aside in the directories and their
// subdirectories, in the order of paths. A missing directory is no error.
func ListAside(dirs ...string) ([]Aside, error) {
	var out []Aside
	var errs []error
	var walk func(dir string)
	walk = func(dir string) { // not filepath.WalkDir: a folder can have a file for each policy of a cluster
		f, err := os.Open(dir)
		var entries []fs.DirEntry
		if err == nil {
			entries, err = f.ReadDir(-1)
			f.Close()
		}
		if !errors.Is(err, fs.ErrNotExist) { // it may have been deleted meanwhile
			errs = append(errs, err)
		}
		for _, e := range entries {
			if _, ok := parseAside(e.Name()); ok {
				a, _ := parseAside(filepath.Join(dir, e.Name()))
				out = append(out, a)
			} else if e.IsDir() {
				walk(filepath.Join(dir, e.Name()))
			}
		}
	}
	for _, dir := range dirs {
		first := len(out)
		walk(dir)
		slices.SortFunc(out[first:], func(a, b Aside) int { return strings.Compare(a.Path, b.Path) })
	}
	return out, errors.Join(errs...)
}

// IsAside reports whether SetAside has given a name.
func IsAside(name string) bool {
	_, ok := parseAside(filepath.Base(name))
	return ok
}

func parseAside(path string) (Aside, bool) {
	dir, name := filepath.Split(path)
	if of, ok := strings.CutSuffix(name, formerEnd); ok && of != "" {
		return Aside{Path: path, Of: dir + of}, true
	}
	of, when, ok := strings.Cut(name, asideMark)
	if !ok || of == "" {
		return Aside{}, false
	}
	since, err := time.Parse(asideTime, when)
	return Aside{Path: path, Of: dir + of, Since: since}, err == nil
}
