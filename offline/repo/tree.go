package repo

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"helm.sh/helm/v4/pkg/chart/common"
)

const maxFileBytes = 32 << 20

// tree is the files of a repository. All paths in this package are absolute.
type tree struct {
	Options
	given       string // dir, as the user wrote it
	dir         string
	top         string               // nothing outside is read
	sources     map[string][]*object // parsed files, for their lines
	values      map[string]any       // of ValueFiles and Set
	chartValues map[string]string    // the name of a further file of values, by the folder of a chart that is a root
	kubeVersion *common.KubeVersion
	parsed      map[string]*parsedFile // see parseAhead
	baseCounts  map[string]int         // see countBases
	realDirs    map[string]string      // see evalSymlinks
	inputs      map[string]bool        // the paths that were resolved; nil: they are not noted
	libraries   map[string][]library   // see librariesNamed
	remoteNamed *bool                  // see namesRemote
}

// openTree takes as the top the git repository around a path, or else the current folder if
// it holds the path, or else the path.
func openTree(given string, o Options) (*tree, error) {
	dir, err := realPath(given)
	if err != nil {
		return nil, err
	}

	t := &tree{Options: o, given: given, dir: dir, top: dir, baseCounts: map[string]int{}, sources: map[string][]*object{}}
	t.realDirs = map[string]string{}
	t.inputs = map[string]bool{}
	if here, err := realPath("."); err == nil && inside(here, dir) && here != filepath.Dir(here) {
		t.top = here
	}
	for up := dir; up != filepath.Dir(up); up = filepath.Dir(up) {
		if exists(filepath.Join(up, ".git")) {
			t.top = up
			break
		}
	}

	for _, pattern := range o.Exclude {
		if _, err := path.Match(filepath.ToSlash(pattern), ""); err != nil {
			return nil, fmt.Errorf("--exclude %q: %w", pattern, err)
		}
	}
	if t.kubeVersion, err = common.ParseKubeVersion(cmp.Or(o.KubeVersion, defaultKubeVersion)); err != nil {
		return nil, fmt.Errorf("--kube-version %q: %w; give a version such as 1.33", o.KubeVersion, err)
	}
	t.values, err = t.givenValues()
	return t, err
}

func realPath(name string) (string, error) {
	abs, err := filepath.Abs(name)
	if err != nil {
		return "", err
	}
	return filepath.EvalSymlinks(abs)
}

func inside(dir, name string) bool {
	return name == dir || strings.HasPrefix(name, dir+string(filepath.Separator))
}

func exists(name string) bool {
	_, err := os.Lstat(name)
	return err == nil
}

func isDir(name string) bool {
	info, err := os.Stat(name)
	return err == nil && info.IsDir()
}

// relative returns the path from dir to name, with slashes.
func relative(dir, name string) string {
	rel, err := filepath.Rel(dir, name)
	if err != nil {
		return name
	}
	return filepath.ToSlash(rel)
}

// shown returns the name of a file for messages.
func (t *tree) shown(name string) string {
	return t.FileName(filepath.Join(t.given, relative(t.dir, name)))
}

// excluded reports whether a pattern matches the path or a folder above it. A pattern
// without a slash matches at any depth.
func (t *tree) excluded(name string) bool {
	for ; len(t.Exclude) > 0 && inside(t.top, name) && !inside(name, t.dir); name = filepath.Dir(name) {
		rel := relative(t.dir, name)
		matchesName := func(pattern string) bool {
			pattern = filepath.ToSlash(pattern)
			return matches(path.Clean(pattern), rel) || matches(pattern, path.Base(rel))
		}
		if slices.ContainsFunc(t.Exclude, matchesName) {
			return true
		}
	}
	return false
}

func matches(pattern, name string) bool {
	ok, err := path.Match(pattern, name)
	return ok && err == nil
}

// resolve follows links, and refuses a path that is missing or leaves the repository.
func (t *tree) resolve(name string) (string, error) {
	target, err := t.evalSymlinks(name)
	switch {
	case !inside(t.top, filepath.Clean(name)) || (err == nil && !inside(t.top, target)):
		return "", fmt.Errorf("%s leaves the repository (without .git, give its top folder and --root)", t.shown(name))
	case errors.Is(err, fs.ErrNotExist):
		return "", fmt.Errorf("%s does not exist", t.shown(name))
	}

	if t.inputs != nil {
		t.inputs[name] = true
	}
	return target, err
}

// evalSymlinks remembers the folders, because a look at each part of each path takes longer than reading the files.
func (t *tree) evalSymlinks(name string) (string, error) {
	info, err := os.Lstat(name)
	if err != nil || !info.Mode().IsRegular() || t.realDirs == nil {
		return filepath.EvalSymlinks(name)
	}

	dir, base := filepath.Split(name)
	if t.realDirs[dir] == "" {
		if t.realDirs[dir], err = filepath.EvalSymlinks(dir); err != nil {
			return "", err
		}
	}
	return filepath.Join(t.realDirs[dir], base), nil
}

func (t *tree) read(name string) ([]byte, error) {
	target, err := t.resolve(name)
	if err != nil {
		return nil, err
	}

	switch info, err := os.Stat(target); {
	case err != nil:
		return nil, err
	case !info.Mode().IsRegular():
		return nil, fmt.Errorf("%s is not a regular file", t.shown(name))
	case info.Size() > maxFileBytes:
		return nil, fmt.Errorf("%s has more than %d MiB", t.shown(name), maxFileBytes>>20)
	}
	return os.ReadFile(target)
}

// CheckInside fails for a path that is missing, or that leaves the repository around dir.
func CheckInside(dir, path string, fileName func(string) string) error {
	t, err := openTree(dir, Options{FileName: fileName})
	if err != nil {
		return err
	}
	way, err := filepath.Rel(dir, path)
	if err != nil {
		return err
	}
	_, err = t.resolve(filepath.Join(t.dir, way))
	return err
}
