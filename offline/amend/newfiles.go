package amend

import (
	"fmt"
	"io/fs"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/weirnet/weir/offline/repo"
	"github.com/weirnet/weir/offline/yamltext"
	"github.com/weirnet/weir/pkg/policy/types"
)

var resourcesPath = []string{"resources"}

// newPolicy is a document that the folder lacks.
type newPolicy struct {
	types.Resource
	workload string // names its file
	text     string
	rules    int
	mayWait  bool // in an unlisted file, with the other suggestions for its workload
}

// addPolicy puts a policy into the given file, which has the workload's others. If that is nil, it makes
// NAMESPACE/WORKLOAD.yaml, which the kustomization then lists.
// A clusterwide one goes into the directory of its group of namespaces, with whose name its own ends.
func (f *Folder) addPolicy(p newPolicy, beside *file) error {
	heading := "# a new policy, for a file that is deployed to the namespace " + p.Namespace
	name := p.Namespace + "/" + p.workload
	if group := path.Ext(p.Name); p.Namespace == "" {
		heading = "# a new clusterwide policy"
		name = strings.TrimPrefix(group, ".") + "/" + strings.TrimSuffix(p.workload, group)
	}
	f.pending = append(f.pending, heading+"\n"+p.text)

	if f.isFile {
		beside = f.files[0]
	}

	switch {
	case beside != nil && beside.take(p):
		return nil
	case f.isFile:
		return f.refuse("%s needs a new policy, but %s cannot take another document; give its folder", p.workload, f.path)
	}

	if !fs.ValidPath(name) || path.Dir(path.Dir(name)) != "." || strings.Contains(name, `\`) {
		return fmt.Errorf("%q cannot be the name of a file; check the namespaces of the record", name)
	}
	if repo.IsChart(f.path) {
		name = "templates/" + name
	}

	stem := filepath.Join(f.path, filepath.FromSlash(name))
	for n := 1; ; n++ {
		candidate := fmt.Sprintf("%s-%d.yaml", stem, n)
		if n == 1 {
			candidate = stem + ".yaml"
		}

		if f.fileAt(candidate) == nil && !exists(candidate) {
			f.create(candidate)
		}

		file := f.fileAt(candidate)
		if file == nil {
			continue
		}
		if file.isUnlisted && !file.isNew {
			if !p.mayWait || !isSuggestion(file.text()) {
				continue
			}
			if slices.ContainsFunc(file.parts, (*part).isDamagedSuggestion) {
				return fmt.Errorf("%s has a suggested policy that cannot be read; correct or delete it", file.path)
			}
		}
		if file.take(p) {
			return nil
		}
	}
}

func (f *file) take(p newPolicy) bool {
	if !f.appendDocument(p.text) {
		return false
	}
	f.added += p.rules
	return true
}

// create adds an empty file, and lists it in its kustomization. If that fails, Save finds that the file is not deployed.
func (f *Folder) create(path string) {
	file := newFile(path, nil)
	file.isNew = true
	f.addFile(file)

	if kustomization := f.kustomizationFor(path); kustomization != nil {
		kustomization.list(entryFor(path))
		file.isUnlisted = kustomization.isUnlisted
	}
}

// kustomizationFor returns the nearest one above a file of the folder, or nil if that cannot be edited.
func (f *Folder) kustomizationFor(path string) *file {
	for dir := filepath.Dir(path); ; dir = filepath.Dir(dir) {
		if name := repo.KustomizationIn(dir); name != "" {
			return f.fileAt(name)
		}
		if dir == filepath.Clean(f.path) || dir == filepath.Dir(dir) {
			return f.outer
		}
	}
}

// entryFor returns a path in the form in which resources returns them. It keeps the file's own name, which may be that of a link.
func entryFor(path string) string {
	return filepath.Join(realPath(filepath.Dir(path)), filepath.Base(path))
}

// resources returns the part of a kustomization that has its fields, and the paths that it lists.
func (f *file) resources() (_ *part, paths []string) {
	for _, p := range f.parts {
		nodes, _ := yamltext.Parse(p.text) // the rendering reports a damaged one
		if len(nodes) == 0 || nodes[0].Kind != yaml.MappingNode {
			continue
		}
		for _, item := range items(nodes[0], resourcesPath[0]) {
			paths = append(paths, entryFor(filepath.Join(filepath.Dir(f.path), item.Value)))
		}
		return p, paths
	}
	return nil, nil
}

// items returns those of the list under a key.
func items(mapping *yaml.Node, key string) []*yaml.Node {
	if list := yamltext.Child(mapping, key); list != nil && list.Kind == yaml.SequenceNode {
		return list.Content
	}
	return nil
}

func (f *file) list(path string) {
	p, listed := f.resources()
	if p == nil || slices.Contains(listed, path) {
		return
	}

	relative, _ := filepath.Rel(realPath(filepath.Dir(f.path)), path) // both are absolute
	if text, err := yamltext.Item(p.text, 0, resourcesPath, scalar(filepath.ToSlash(relative))); err == nil {
		p.text = text
	}
}

// unlist takes a file out of all kustomizations. If that fails, Save finds that they no longer build.
func (f *Folder) unlist(path string) {
	for _, file := range f.files {
		if !repo.IsKustomization(file.path) {
			continue
		}

		p, listed := file.resources()
		index := slices.Index(listed, entryFor(path))
		if index < 0 {
			continue
		}

		text, err := yamltext.Remove(p.text, 0, resourcesPath, index)
		if err == nil && len(listed) == 1 { // kustomize refuses a file whose only field is null
			text, err = yamltext.EmptyList(text, 0, resourcesPath)
		}
		if err == nil {
			p.text = text
		}
	}
}

func scalar(text string) *yaml.Node {
	return &yaml.Node{Kind: yaml.ScalarNode, Tag: "!!str", Value: text}
}
