package repo

import (
	"bytes"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
	"sigs.k8s.io/kustomize/api/konfig"

	"github.com/weirnet/weir/offline/yamltext"
	"github.com/weirnet/weir/pkg/policy/k8s"
)

// inventory is what lies below a folder. Its maps come from a search of the texts, so they may
// name too many files.
type inventory struct {
	dir                        string
	kustomizations, charts     []string // folders
	templates                  []string // of charts
	submodules                 []string // that are not checked out
	foreign                    []string // files from which other tools may make policies
	files                      []string // other YAML and JSON, and folders that cannot be listed
	deployers, policies, tests map[string]bool
}

var deployerKind = regexp.MustCompile(`kind"?: *["']?(Kustomization|HelmRelease|Application|ApplicationSet|ResourceSet)\b`)

func (t *tree) scan(dir string) *inventory {
	v := &inventory{dir: dir, deployers: map[string]bool{}, policies: map[string]bool{}, tests: map[string]bool{}}
	_ = filepath.WalkDir(dir, func(name string, e fs.DirEntry, err error) error { // the function returns no error
		if err == nil && !e.IsDir() && v.inChart(name) && strings.Contains("/"+relative(dir, name), "/templates/") && !t.excluded(name) {
			v.templates = append(v.templates, name)
		}

		switch {
		case err != nil:
			v.files = append(v.files, name) // reading it reports the gap
		case name != dir && (e.Name()[0] == '.' || t.excluded(name) || isLab(name)):
			if e.IsDir() {
				return fs.SkipDir
			}
		case e.IsDir() && KustomizationIn(name) != "":
			v.kustomizations = append(v.kustomizations, name)
		case e.IsDir() && IsChart(name):
			if !v.inChart(name) {
				v.charts = append(v.charts, name)
			}
		case !e.IsDir() && name != dir && ToolOf(name) != Tool{}:
			if text, _ := t.read(name); ToolOf(name) == Helmfile || programDefinesPolicy(text) {
				v.foreign = append(v.foreign, name)
			}
		case !e.IsDir() && (name == dir || (yamltext.HasExtension(name) && !IsKustomization(name) && !isDir(name))):
			text, _ := t.read(name) // reported if the file is needed
			v.addFile(name, text)
		}
		return nil
	})

	modules, _ := t.read(filepath.Join(t.top, ".gitmodules")) // most repositories have none
	for _, m := range submodulePath.FindAllSubmatch(modules, -1) {
		name := filepath.Join(t.top, string(m[1]))
		if entries, _ := os.ReadDir(name); len(entries) == 0 && inside(dir, name) {
			v.submodules = append(v.submodules, name)
		}
	}
	return v
}

// programDefinesPolicy looks for words first, because the expression takes seconds for vendored libraries.
func programDefinesPolicy(text []byte) bool {
	hasWord := yamltext.Contains(bytes.ToLower(text), "networkpolic", "network_polic", "cidrgroup", "networkset", "policytypes")
	return hasWord && yamltext.DefinesPolicy.Match(text)
}

func isLab(dir string) bool {
	return filepath.Base(dir) == "lab" && exists(filepath.Join(dir, "outside.yaml"))
}

var submodulePath = regexp.MustCompile(`(?m)^\s*path = (.*\S)`)

func (v *inventory) addFile(name string, text []byte) {
	if yamltext.Contains(text, k8s.KindTest) {
		v.tests[name] = true
	}
	v.policies[name] = mentionsPolicy(text)

	if v.inChart(name) {
		name = v.charts[len(v.charts)-1]
	} else {
		v.files = append(v.files, name)
	}

	namesDeployer := yamltext.Contains(text, "fluxcd.", "argoproj.io/") && deployerKind.Match(yamltext.ASCII(text))
	if namesDeployer && (!v.inChart(name) || !yamltext.Contains(text, "CustomResourceDefinition")) {
		v.deployers[name] = true
	}
}

func (v *inventory) inChart(name string) bool {
	return len(v.charts) > 0 && inside(v.charts[len(v.charts)-1], name)
}

// plain reports whether the folder is one that an agent could read. The top of a git
// repository is not, because it has files for other programs.
func (v *inventory) plain() bool {
	if len(v.kustomizations)+len(v.charts)+len(v.deployers)+len(v.submodules)+len(v.foreign) > 0 {
		return false
	}
	return len(v.files) == 0 || !exists(filepath.Join(v.dir, ".git"))
}

func mentionsPolicy(text []byte) bool {
	return yamltext.Contains(text, "NetworkPolicy", "NetworkSet", "CIDRGroup", "podSelector", "endpointSelector")
}

// IsChart reports whether a folder is a Helm chart.
func IsChart(dir string) bool { return exists(filepath.Join(dir, "Chart.yaml")) }

// IsKustomization reports whether a file has one of the names that kustomize looks for.
func IsKustomization(name string) bool {
	return slices.Contains(konfig.RecognizedKustomizationFileNames(), filepath.Base(name))
}

// KustomizationIn returns the kustomization file of a folder, or "".
func KustomizationIn(dir string) string {
	for _, name := range konfig.RecognizedKustomizationFileNames() {
		if file := filepath.Join(dir, name); exists(file) && !isDir(file) {
			return file
		}
	}
	return ""
}

// references returns the paths that a kustomization names, without building it.
func (t *tree) references(dir string) (paths []string, component bool) {
	for _, o := range t.source(KustomizationIn(dir)) {
		component = o.Kind() == "Component"
		yamltext.EachScalar(o.Node, "", func(key string, n *yaml.Node) {
			if isFileField(key) || slices.Contains([]string{"resources", "bases", "components", "generators", "transformers", "valuesFile"}, key) {
				paths = append(paths, filepath.Join(dir, n.Value[strings.Index(n.Value, "=")+1:]))
			}
		})
	}
	return paths, component
}
