package folder

import (
	"errors"
	"fmt"

	"github.com/weirnet/weir/offline/testfile"
	"github.com/weirnet/weir/pkg/source"
	"github.com/weirnet/weir/pkg/source/manifest"
	"github.com/weirnet/weir/pkg/source/objects"
)

// LoadNonEmpty does the same as Load, but fails for a folder that holds no YAML or must
// be rendered and is not.
func LoadNonEmpty(paths []string, o Options) (*Snapshot, []source.Problem, error) {
	for _, path := range paths {
		if o.Render != nil {
			if r, err := o.Render(path); err != nil {
				return nil, nil, err
			} else if r != nil {
				continue
			}
		}
		if isFolder(path) {
			if _, err := Files(path); err != nil {
				return nil, nil, err
			}
		}
	}
	return Load(paths, o)
}

func isFolder(path string) bool {
	info, err := Stat(path)
	return path != Stdin && err == nil && info.IsDir()
}

// CheckTests returns the problems of the tests in a snapshot.
func CheckTests(snap *Snapshot) (out []source.Problem) {
	for _, d := range snap.Tests {
		if _, err := testfile.Read(d); err != nil {
			out = append(out, objects.ProblemsOf(err, d.File)...)
		}
	}
	return out
}

// Files returns the files of a folder and its subfolders that are read. It fails if there
// is none, because that is usually a mistake.
func Files(dir string) ([]string, error) {
	l, err := manifest.Look(dir)
	for _, failed := range l.Failed {
		err = errors.Join(err, failed)
	}
	switch {
	case err != nil:
		return nil, fmt.Errorf("reading policies and pods: %w", err)
	case len(l.Files) > 0:
		return l.Files, nil
	case len(l.Recipes) > 0:
		return nil, fmt.Errorf("%s holds no YAML with objects: %s %s", dir, l.Recipes[0].Dir, l.Recipes[0])
	}
	return nil, fmt.Errorf("%s and its subfolders hold no YAML files (hidden folders and links to folders are not read); give the folder that holds the policies", dir)
}
