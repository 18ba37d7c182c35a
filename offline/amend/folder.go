package amend

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/weirnet/weir/offline/proposal"
	"github.com/weirnet/weir/offline/repo"
	"github.com/weirnet/weir/offline/yamltext"
	"github.com/weirnet/weir/pkg/policy/k8s"
	"github.com/weirnet/weir/pkg/source"
	"github.com/weirnet/weir/pkg/source/manifest"
	"github.com/weirnet/weir/pkg/workload"
)

// Deployment is what a folder or a file puts into a cluster.
type Deployment struct {
	Policies   []k8s.Object    // each with the file and the line that it comes from
	References *k8s.References // the objects to which they refer
	Pods       []*workload.Pod
	Problems   []source.Problem

	// These are empty for plain files, which need no rendering. Their paths are absolute.
	Inputs  []string        // what the rendering has read
	Visited map[string]bool // the files, kustomizations and charts that it has used
	Top     string          // of the repository
}

// Renderer renders a folder or a file.
type Renderer func(path string) (Deployment, error)

// Folder is the files of a folder, with the changes that are not saved yet. A single file counts as a folder that can get no other.
type Folder struct {
	Notes []string // about the policies that Add has made

	path      string
	isFile    bool
	render    Renderer
	deployed  Deployment
	enclosing *view // the kustomization or chart around the folder; may be nil
	outer     *file // that kustomization, if it lists files of the folder

	names   []string // of all files that may hold objects
	files   []*file  // those that can be edited
	byName  map[string]*file
	places  []*place
	pending []string // the changes, for a user who must make them by hand
}

// place is a document from which exactly one deployed policy comes, and which has nothing else.
type place struct {
	*part
	written   k8s.Object // as it was read, but in the namespace in which it is deployed
	isWaiting bool       // nothing deploys it yet, so deployed only repeats written; see findWaiting
}

// Open reads and renders a file, or a folder with its subfolders. A path that does not exist counts as an empty folder.
func Open(path string, render Renderer) (*Folder, error) {
	f := &Folder{path: path, render: render, byName: map[string]*file{}}
	info, err := os.Stat(path)
	if errors.Is(err, fs.ErrNotExist) {
		return f, nil
	} else if err != nil {
		return nil, err
	}

	f.isFile = !info.IsDir()
	if f.isFile {
		err = f.read(path)
	} else {
		err = fs.WalkDir(os.DirFS(path), ".", f.visit)
	}
	switch {
	case err != nil:
		return nil, fmt.Errorf("reading %s: %w", path, err)
	case f.isFile && len(f.files) == 0:
		return nil, fmt.Errorf("%s is a template, too large or no text, so it cannot be edited; give its folder", path)
	}

	if f.deployed, err = render(path); err != nil {
		return nil, err
	}
	if err := f.readEnclosing(); err != nil {
		return nil, err
	}

	f.markUnlisted()
	f.findPlaces()
	f.findWaiting()
	return f, nil
}

// readEnclosing lets the kustomization that lists the folder's files be edited with them.
func (f *Folder) readEnclosing() error {
	f.enclosing = f.enclosingView()
	if f.isFile || f.enclosing == nil || !f.enclosing.mustDeploy {
		return nil
	}

	name := repo.KustomizationIn(f.enclosing.path)
	if name == "" {
		return nil
	}
	err := f.read(repo.FromHere(name, f.path))
	f.outer = f.fileAt(name)
	return err
}

func (f *Folder) visit(name string, entry fs.DirEntry, err error) error {
	hidden := name != "." && strings.HasPrefix(filepath.Base(name), ".")
	hasObjects := slices.Contains([]string{".yaml", ".yml", ".json"}, strings.ToLower(filepath.Ext(name))) || repo.IsKustomization(name)
	switch {
	case hidden && entry.IsDir():
		return fs.SkipDir
	case err != nil:
		return err
	case hidden || entry.IsDir() || !hasObjects:
		return nil
	}
	return f.read(filepath.Join(f.path, name))
}

// read follows a link, and knows a file with several names only once.
func (f *Folder) read(path string) error {
	f.names = append(f.names, path)
	info, err := os.Stat(path)
	if err != nil || !info.Mode().IsRegular() || info.Size() > k8s.MaxBytes || f.fileAt(path) != nil {
		return nil // the rendering reports what cannot be read
	}

	raw, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	if file := newFile(path, raw); file != nil {
		f.addFile(file)
	}
	return nil
}

func (f *Folder) addFile(file *file) {
	f.files = append(f.files, file)
	f.byName[realPath(file.path)] = file
}

// fileAt returns nil unless a path leads to a file that can be edited.
func (f *Folder) fileAt(path string) *file { return f.byName[realPath(path)] }

// realPath follows the links of a path as far as it exists.
func realPath(path string) string {
	path, _ = filepath.Abs(path) // it fails only without a working directory, where reading fails too
	if real, err := filepath.EvalSymlinks(path); err == nil {
		return real
	}
	if dir := filepath.Dir(path); dir != path {
		return filepath.Join(realPath(dir), filepath.Base(path))
	}
	return path
}

func exists(path string) bool {
	_, err := os.Lstat(path)
	return err == nil
}

// IsEmpty reports whether the folder has no file with objects, not even a template.
func (f *Folder) IsEmpty() bool {
	return len(f.names) == 0 || (f.isFile && len(f.files[0].read) == 0)
}

func (f *Folder) findPlaces() {
	for _, o := range f.deployed.Policies {
		if file := f.fileAt(o.File); file != nil {
			p := file.partAt(o.Line)
			p.deployed = append(p.deployed, o)
		}
	}

	for _, file := range f.files {
		for _, p := range file.parts {
			if len(p.deployed) != 1 { // a base that several overlays use is not one workload's own
				continue
			}
			if written, err := p.policyIn(p.read); err == nil && written.Kind == p.deployed[0].Kind {
				f.places = append(f.places, &place{part: p, written: written})
			}
		}
	}
}

var errNoPolicy = errors.New("the document is not one policy")

// policyIn decodes a version of the part's text.
func (p *part) policyIn(text []byte) (k8s.Object, error) {
	nodes, err := yamltext.Parse(text)
	if err != nil {
		return k8s.Object{}, err
	}
	if len(nodes) != 1 || yamltext.Child(nodes[0], "items") != nil {
		return k8s.Object{}, errNoPolicy
	}

	documents, _ := k8s.Split(text, p.file.path) // what is no object is no policy
	if len(documents) != 1 || !documents[0].IsPolicy() {
		return k8s.Object{}, errNoPolicy
	}

	document, _ := documents[0].WithoutStrayNamespace()
	o, err := document.Policy()
	if len(p.deployed) == 1 {
		o.Namespace = p.deployed[0].Namespace
	}
	return o, err
}

// placeOf returns nil unless a deployed policy can be edited.
func (f *Folder) placeOf(o k8s.Object) *place {
	i := slices.IndexFunc(f.places, func(p *place) bool { return p.deployed[0].Resource == o.Resource })
	if i < 0 {
		return nil
	}
	return f.places[i]
}

// Policies returns what the folder deploys, and the suggestions that wait in unlisted files. Those that can be edited are as they
// are written, without the changes of a kustomization. It fails if a suggested policy is damaged or doubled, because a later run would write that once more.
func (f *Folder) Policies() ([]k8s.Object, error) {
	if err := f.checkSuggestionsReadable(); err != nil {
		return nil, err
	}

	policies := slices.Clone(f.deployed.Policies)
	written := map[string]k8s.Object{}
	for _, p := range f.places {
		written[p.deployed[0].ID()] = p.written
		if p.isWaiting {
			policies = append(policies, p.written)
		}
	}

	var all []k8s.Object
	fileOf := map[string]string{}
	for _, o := range policies {
		if other, twice := fileOf[o.ID()]; twice && strings.HasPrefix(o.Name, proposal.Prefix) {
			return nil, fmt.Errorf("%s is in %s and in %s; delete one of them", o.Resource, other, o.File)
		}
		fileOf[o.ID()] = o.File

		if own, isPlaced := written[o.ID()]; isPlaced {
			o = own
		}
		all = append(all, o)
	}
	return all, nil
}

func isSuggestion(text []byte) bool { return bytes.Contains(text, []byte("name: "+proposal.Prefix)) }

func (p *part) isDamagedSuggestion() bool {
	_, err := p.policyIn(p.read)
	return isSuggestion(p.read) && err != nil && !errors.Is(err, errNoPolicy)
}

// checkSuggestionsReadable looks into the files in which the rendering has found a problem.
func (f *Folder) checkSuggestionsReadable() error {
	for _, problem := range f.deployed.Problems {
		var found bool
		if file := f.fileAt(problem.File); file != nil {
			found = slices.ContainsFunc(file.parts, (*part).isDamagedSuggestion)
		} else {
			text, _ := manifest.ReadFile(problem.File) // the problem may be about a folder
			found = isSuggestion(text)
		}

		if found {
			return fmt.Errorf("%s has a suggested policy that cannot be read: %s; correct or delete it", problem.File, problem)
		}
	}
	return nil
}
