package repo

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
	"sigs.k8s.io/kustomize/api/krusty"
	"sigs.k8s.io/kustomize/api/types"
	"sigs.k8s.io/kustomize/kyaml/filesys"
	"sigs.k8s.io/kustomize/kyaml/openapi"

	"github.com/weirnet/weir/offline/yamltext"
)

// maxBases limits how often one build reads a kustomization. Bases that include each other
// twice multiply the work with each level.
const maxBases = 5000

var errTooManyBases = fmt.Errorf("the build includes more than %d bases", maxBases)

// build is the file system of one run of kustomize. The library has no switch against
// fetching, so it gets only kustomizations from which everything remote is removed (confine.go).
type build struct {
	filesys.FileSystem
	*cluster
	dir     string
	edit    func(*build, *types.Kustomization) // changes the kustomization of dir; may be nil
	virtual map[string][]*object               // files that exist only for this build
	parents []string                           // folders whose builds wait for this one
	files   []string                           // that were read
	bases   int
	part    *part // that is being built; nil: everything
	partial bool  // a resource was left out
	lenient bool  // a patch may miss its target, and a malformed resource is a gap of its own
	schema  bool  // a kustomization has replaced the schema
	err     error // the first refusal, which kustomize would hide or bury
}

// kustomize builds a folder. With edit, the folder needs no kustomization.
func (c *cluster) kustomize(dir string, edit func(*build, *types.Kustomization)) ([]*object, error) {
	if c.countBases(dir) > maxBases {
		return nil, errTooManyBases
	}

	b := &build{cluster: c, dir: dir, edit: edit}
	objects, err := b.runInParts()
	if err != nil && b.err == nil && (b.partial || strings.Contains(err.Error(), "MalformedYAMLError")) {
		b.lenient = true
		objects, err = b.runInParts()
	}

	if err != nil {
		for _, file := range b.files {
			c.failed[file] = true
		}
	} else if b.partial {
		b.noteEditors(objects)
	}
	return objects, err
}

// countBases returns how often a build would read a kustomization, up to just over the limit.
func (t *tree) countBases(dir string) int {
	if _, known := t.baseCounts[dir]; !known && !yamltext.HasExtension(dir) && !t.excluded(dir) && KustomizationIn(dir) != "" {
		t.baseCounts[dir] = 0 // kustomize reports a cycle
		paths, _ := t.references(dir)
		n := 1
		for _, path := range paths {
			n += t.countBases(path)
		}
		t.baseCounts[dir] = min(n, maxBases+1)
	}
	return t.baseCounts[dir]
}

func (b *build) run() (out []*object, err error) {
	defer func() {
		if b.schema {
			openapi.ResetOpenAPI()
		}
		if p := recover(); p != nil { // kustomize panics on some malformed input
			out, err = nil, fmt.Errorf("kustomize: %v", p)
		}
	}()

	b.FileSystem = filesys.MakeFsOnDisk()
	b.virtual = map[string][]*object{}
	options := krusty.MakeDefaultOptions()
	options.LoadRestrictions = types.LoadRestrictionsNone // as in Flux; ReadFile keeps to the repository
	resources, err := krusty.MakeKustomizer(options).Run(b, b.dir)
	if err != nil || b.err != nil {
		return nil, cmp.Or(b.err, innermost(err))
	}

	for _, r := range resources.Resources() {
		origin, err := r.GetOrigin()
		if err := errors.Join(err, r.SetOrigin(nil)); err != nil {
			return nil, err
		}
		o := newObject(yamltext.Clone(r.YNode()), b.dir)
		refold(o.Node)
		if origin != nil {
			o.file = filepath.Join(b.dir, cmp.Or(origin.Path, origin.ConfiguredIn))
		}

		docs, virtual := b.virtual[o.file]
		if !virtual && o.Kind() != "CustomResourceDefinition" { // large, and never the place of a finding
			docs = b.source(o.file)
		}
		from := original(o, docs)
		copyLines(o.Node, from.Node)
		o.file = from.file
		out = append(out, o)
	}
	return out, nil
}

// refold gives folded texts the value that kustomize deploys: its printer adds a line break before an indented line.
func refold(root *yaml.Node) {
	yamltext.EachScalar(root, "", func(_ string, n *yaml.Node) {
		if n.Style&yaml.FoldedStyle == 0 {
			return
		}
		var printed string
		if text, err := yaml.Marshal(n); err == nil && yaml.Unmarshal(text, &printed) == nil {
			n.Value = printed
			n.Style = yaml.DoubleQuotedStyle
		}
	})
}

// innermost drops the part of an error in which kustomize lists every base on its way.
func innermost(err error) error {
	if err == nil {
		return nil
	}
	text := err.Error()
	return errors.New("kustomize: " + text[max(0, strings.LastIndex(text, "cycle detected"), strings.LastIndex(text, "path '")):])
}

// ReadFile is the only way by which kustomize reads.
func (b *build) ReadFile(name string) ([]byte, error) {
	if objects, ok := b.virtual[name]; ok {
		return marshal(objects)
	}

	generated := name == filepath.Join(b.dir, "kustomization.yaml") && b.edit != nil && KustomizationIn(b.dir) == ""
	if b.err != nil || isDir(name) || (IsKustomization(name) && !generated && !exists(name)) {
		return nil, fs.ErrNotExist // kustomize tries each name of a kustomization, and each folder as a file
	}

	if b.part != nil && IsKustomization(name) && filepath.Dir(name) == b.dir {
		return json.Marshal(b.part.Kustomization)
	}

	var text []byte
	if !generated {
		text, b.err = b.read(name)
		if b.err == nil {
			b.err = checkAliases(text)
		}
	}
	b.files = append(b.files, name)
	b.Visited[name] = true
	if b.part != nil {
		b.part.noteFile(text)
	}

	if b.err == nil && IsKustomization(name) {
		text, b.err = b.kustomization(name, text, generated)
		if b.err != nil {
			b.err = fmt.Errorf("%s: %w", b.shown(name), b.err)
		}
	}
	return text, b.err
}

// checkAliases refuses a text that kustomize would expand without end.
func checkAliases(text []byte) error {
	if yamltext.Contains(text, "&") && yamltext.Contains(text, "*") {
		if _, err := parse(text, ""); errors.Is(err, yamltext.ErrOversize) {
			return err
		}
	}
	return nil
}

// kustomization returns the text that kustomize gets for a kustomization file.
func (b *build) kustomization(file string, text []byte, generated bool) ([]byte, error) {
	dir := filepath.Dir(file)
	b.bases++
	if b.bases > maxBases {
		return nil, errTooManyBases
	}
	b.Visited[dir] = true

	k, err := b.parseKustomization(file, text, generated)
	if err != nil {
		return nil, err
	}
	if b.part != nil {
		b.part.noteKustomization(k)
	}

	b.schema = b.schema || len(k.OpenAPI) > 0
	if err := b.confine(file, &k); err != nil {
		return nil, err
	}
	return json.Marshal(k)
}

// parseKustomization returns a kustomization with the deployer's changes.
func (b *build) parseKustomization(file string, text []byte, generated bool) (k types.Kustomization, err error) {
	dir := filepath.Dir(file)
	if generated {
		k.Resources, err = b.listResources(dir)
	} else {
		err = k.Unmarshal(text)
		if err == nil && (len(text) == 0 || dir != b.dir || b.edit == nil) { // Flux accepts one without resources
			err = k.CheckEmpty()
		}
	}
	if err != nil {
		return k, err
	}

	k.FixKustomization()
	//nolint:staticcheck // the new form of the old field avoids a warning from the library
	if k.CommonLabels != nil {
		k.Labels = append(k.Labels, types.Label{Pairs: k.CommonLabels, IncludeSelectors: true})
		k.CommonLabels = nil
	}
	if dir == b.dir && b.edit != nil {
		b.edit(b, &k)
	}

	k.BuildMetadata = append(k.BuildMetadata, types.OriginAnnotations)
	return k, nil
}

// listResources returns what Flux deploys from a folder without a kustomization.
func (b *build) listResources(dir string) (out []string, err error) {
	entries, err := os.ReadDir(dir)
	for _, e := range entries {
		switch name := filepath.Join(dir, e.Name()); {
		case slices.Contains([]string{".git", ".github", ".sops.yaml"}, e.Name()):
		case e.IsDir() && KustomizationIn(name) == "":
			below, err := b.listResources(name)
			if err != nil {
				return nil, err
			}
			out = append(out, below...)
		case e.IsDir() || (yamltext.HasExtension(name) && filepath.Ext(name) != ".json" && !b.foreign(name)):
			out = append(out, "./"+relative(b.dir, name))
		}
	}
	return out, err
}

// foreign reports whether a file is valid YAML without any object.
func (b *build) foreign(file string) bool {
	docs := b.source(file)
	return len(docs) > 0 && !slices.ContainsFunc(docs, func(o *object) bool { return o.Kind() != "" || o.Text("apiVersion") != "" })
}

// addVirtual makes objects readable as a file of a folder, and returns its name.
func (b *build) addVirtual(dir string, objects []*object) string {
	name := fmt.Sprintf(".weir-%d.yaml", len(b.virtual))
	b.virtual[filepath.Join(dir, name)] = objects
	return name
}

func marshal(objects []*object) (text []byte, err error) {
	for _, o := range objects {
		one, err := json.Marshal(yamltext.PlainValue(o.Node))
		if err != nil {
			return nil, err
		}
		text = fmt.Appendf(text, "---\n%s\n", one)
	}
	return text, nil
}

// namedPolicyFiles returns the files with policies that a kustomization or its bases name. It needs no build.
func (t *tree) namedPolicyFiles(dir string) (files []string) {
	seen := map[string]bool{}
	for queue := []string{dir}; len(queue) > 0; queue = queue[1:] {
		name, err := t.resolve(queue[0])
		if err != nil || seen[name] || t.excluded(name) {
			continue
		}
		seen[name] = true

		if KustomizationIn(name) != "" {
			paths, _ := t.references(name)
			queue = append(queue, paths...)
		} else if slices.ContainsFunc(t.source(name), (*object).IsPolicy) {
			files = append(files, name)
		}
	}
	return sortedUnion(files, nil)
}
