package box

import (
	"fmt"
	"go/build"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/weirnet/weir/pkg/testutils"
)

const modulePrefix = "github.com/weirnet/weir/"

// mainPackages has the folder of each program in bin/.
var mainPackages = map[string]string{
	"weir":          "cmd/weir",
	"weir-agent":    "daemon",
	"weir-cni":      "plugins/weir-cni",
	"weir-operator": "operator",
	"weir-proxy":    "proxy",
	"weir-relay":    "relay",
	"weir-speaker":  "speaker",
}

var checkProgramsOnce = sync.OnceValue(func() error { return checkPrograms(checkout()) })

// Binary is the path of one of the project's binaries. The programs start each other, so the test
// fails if any of them is older than its sources.
func Binary(t testing.TB, name string) string {
	t.Helper()
	testutils.Needs(t) // no unit test
	path := filepath.Join(checkout(), "bin", name)
	_, err := os.Stat(path)
	if err == nil {
		err = checkProgramsOnce()
	}
	if err != nil {
		t.Fatalf("%v; run make build first", err)
	}
	return path
}

// checkPrograms returns an error if a program in bin/ of a checkout is older than one of its sources.
func checkPrograms(root string) error {
	tree := sourceTree{root, map[string]sourceFile{}}
	for _, name := range slices.Sorted(maps.Keys(mainPackages)) {
		program, err := os.Stat(filepath.Join(root, "bin", name))
		if err != nil {
			continue // reported if a test needs it
		}
		newest, err := tree.newestSource(mainPackages[name])
		if err != nil {
			return fmt.Errorf("reading the sources of bin/%s: %w", name, err)
		}
		if newest.modified.After(program.ModTime()) {
			return fmt.Errorf("bin/%s is older than %s", name, newest.path)
		}
	}
	return nil
}

type sourceFile struct {
	path     string
	modified time.Time
}

type sourceTree struct {
	root   string
	newest map[string]sourceFile // by the folder of a package
}

// newestSource looks at go.mod, and at the Go files and embedded files of a package and of those
// that it imports from this module. The C sources are embedded.
func (s sourceTree) newestSource(dir string) (sourceFile, error) {
	if known, ok := s.newest[dir]; ok {
		return known, nil
	}

	s.newest[dir] = sourceFile{} // ends a cycle of imports
	pkg, err := build.ImportDir(filepath.Join(s.root, dir), 0)
	if err != nil {
		return sourceFile{}, err
	}

	files, err := s.filesBelow("go.mod")
	if err != nil {
		return sourceFile{}, err
	}
	for _, pattern := range slices.Concat(pkg.GoFiles, pkg.EmbedPatterns) {
		found, err := s.filesBelow(dir + "/" + pattern)
		if err != nil {
			return sourceFile{}, err
		}
		files = append(files, found...)
	}

	for _, path := range pkg.Imports {
		if imported, ours := strings.CutPrefix(path, modulePrefix); ours {
			file, err := s.newestSource(imported)
			if err != nil {
				return sourceFile{}, err
			}
			files = append(files, file)
		}
	}

	s.newest[dir] = slices.MaxFunc(files, func(a, b sourceFile) int { return a.modified.Compare(b.modified) })
	return s.newest[dir], nil
}

// filesBelow returns the files that match a pattern, and those in the folders that match.
func (s sourceTree) filesBelow(pattern string) (files []sourceFile, err error) {
	tree := os.DirFS(s.root)
	matches, err := fs.Glob(tree, pattern)
	if err != nil {
		return nil, err
	}

	for _, match := range matches {
		err := fs.WalkDir(tree, match, func(path string, entry fs.DirEntry, err error) error {
			if err != nil || entry.IsDir() {
				return err
			}
			info, err := entry.Info()
			if err == nil {
				files = append(files, sourceFile{path, info.ModTime()})
			}
			return err
		})
		if err != nil {
			return nil, err
		}
	}
	return files, nil
}
