package repo

import (
	"cmp"
	"context"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"
	"sync"
)

// Folder lets a caller look at the files of a repository, and render it in other ways than Read did.
// Its methods take and return names: paths from the folder, with slashes.
type Folder struct {
	tree      *tree
	visited   map[string]bool // by Read
	inventory func() *inventory
}

// Open takes the arguments and the result of Read. A missing folder has no files.
func Open(path string, o Options, read *Result) (_ *Folder, err error) {
	t := &tree{Options: o, given: path, dir: path, top: path, sources: map[string][]*object{}}
	if exists(path) {
		if t, err = openTree(path, o); err != nil {
			return nil, err
		}
	}

	read = cmp.Or(read, &Result{})
	scan := func() *inventory {
		if read.scanned != nil {
			return read.scanned
		}
		return t.scan(t.dir)
	}
	return &Folder{tree: t, visited: read.Visited, inventory: sync.OnceValue(scan)}, nil
}

// Path returns the path by which a Coverage knows a file.
func (f *Folder) Path(name string) string { return filepath.Join(f.tree.dir, name) }

// Name is the inverse of Path.
func (f *Folder) Name(path string) string { return relative(f.tree.dir, path) }

// Shown returns what messages call a file.
func (f *Folder) Shown(name string) string { return f.tree.shown(f.Path(name)) }

// Excludes reports whether Options.Exclude matches a file, or a folder above it.
func (f *Folder) Excludes(name string) bool { return f.tree.excluded(f.Path(name)) }

// ReadFile refuses a file that is too large, or outside the repository.
func (f *Folder) ReadFile(name string) ([]byte, error) { return f.tree.read(f.Path(name)) }

// IsTop reports whether the folder is the whole repository.
func (f *Folder) IsTop() bool { return f.tree.dir == f.tree.top }

// NamedPolicyFiles returns the files with policies that a kustomization or its bases name, even if it cannot be built.
func (f *Folder) NamedPolicyFiles(dir string) []string {
	return f.names(f.tree.namedPolicyFiles(f.Path(dir)))
}

// deployable holds the extensions of manifests, values, charts, templates and languages of configuration.
var deployable = strings.Fields(`.yaml .yml .json .env .tgz .tpl .tmpl .gotmpl .template .j2 .jinja .tftpl
	.jsonnet .libsonnet .cue .tf .tfvars .hcl .nix .pkl .dhall .k .sourceignore`)

// IsDeployable reports whether a tool may deploy something from a file.
func IsDeployable(name string) bool {
	return slices.Contains(deployable, strings.ToLower(filepath.Ext(name)))
}

// Files leaves out what git ignores, nested repositories, and the folder except.
func (f *Folder) Files(ctx context.Context, except *Folder) map[string]bool {
	files := map[string]bool{}
	ignored := untracked(ctx, f.tree.dir, "--ignored", "--exclude-standard", "--directory")
	_ = filepath.WalkDir(f.tree.dir, func(name string, e fs.DirEntry, err error) error { // the function returns no error
		switch {
		case err != nil || name == f.tree.dir: // Read reports a folder that cannot be listed
		case e.IsDir() && (e.Name() == ".git" || ignored[name] || name == except.tree.dir || exists(filepath.Join(name, ".git"))):
			return fs.SkipDir
		case !e.IsDir() && !ignored[name] && e.Name() != ".git":
			files[f.Name(name)] = true
		}
		return nil
	})
	return files
}

func (f *Folder) names(paths []string) (names []string) {
	for _, path := range paths {
		names = append(names, f.Name(path))
	}
	return names
}
