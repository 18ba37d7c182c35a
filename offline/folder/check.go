package folder

import (
	"github.com/weirnet/weir/offline/testfile"
	"github.com/weirnet/weir/pkg/source"
	"github.com/weirnet/weir/pkg/source/filesource"
)

// Load does the same as filesource.Load, but fails for a folder that holds no YAML or must
// be rendered and is not.
func Load(paths []string, o filesource.Options) (*filesource.Snapshot, []source.Problem, error) {
	for _, path := range paths {
		if o.Render != nil {
			if r, err := o.Render(path); err != nil {
				return nil, nil, err
			} else if r != nil {
				continue
			}
		}
		if isFolder(path) {
			if _, err := filesource.Files(path); err != nil {
				return nil, nil, err
			}
		}
	}
	return filesource.Load(paths, o)
}

func isFolder(path string) bool {
	info, err := filesource.Stat(path)
	return path != filesource.Stdin && err == nil && info.IsDir()
}

// CheckTests returns the problems of the tests in a snapshot.
func CheckTests(snap *filesource.Snapshot) (out []source.Problem) {
	for _, d := range snap.Tests {
		if _, err := testfile.Read(d); err != nil {
			out = append(out, filesource.ProblemsOf(err, d.File)...)
		}
	}
	return out
}
