package amend

import (
	"fmt"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/weirnet/weir/offline/proposal"
	"github.com/weirnet/weir/offline/yamltext"
	"github.com/weirnet/weir/pkg/policy/k8s"
	"github.com/weirnet/weir/pkg/util/spell"
)

// Refusal is the error for changes that cannot be made safely.
type Refusal struct {
	cause  string
	folder *Folder
}

func (r *Refusal) Error() string {
	return r.cause + "\nno file was changed; the lines above have the changes, if you want to make them by hand"
}

// Changes returns all changes as YAML, each below a comment that says where it belongs.
func (r *Refusal) Changes() string { return strings.Join(r.folder.pending, "---\n") }

func (f *Folder) refuse(format string, args ...any) error {
	return &Refusal{cause: spell.Printable(fmt.Sprintf(format, args...)), folder: f}
}

// noteRules keeps the rules for a refusal.
func (f *Folder) noteRules(deployed k8s.Object, rules []proposal.Rule) {
	if len(rules) == 0 {
		return
	}

	spec := map[string][]*yaml.Node{}
	for _, r := range rules {
		spec[r.Direction.String()] = append(spec[r.Direction.String()], r.Node)
	}

	var text strings.Builder
	encoder := yaml.NewEncoder(&text)
	encoder.SetIndent(2)
	_ = encoder.Encode(map[string]any{"spec": spec}) // the nodes come from a parser

	heading := "# add these rules to " + deployed.Placed()
	if patches := f.patchesOf(deployed); patches != nil {
		heading += ", or to its patch in " + strings.Join(patches, " or ")
	}
	f.pending = append(f.pending, spell.Printable(heading)+"\n"+text.String())
}

// patchesOf returns the files that have a document with the kind and name of a policy,
// from which nothing deployed comes.
func (f *Folder) patchesOf(deployed k8s.Object) (paths []string) {
	isPatch := func(p *part) bool {
		if len(p.deployed) > 0 || p.line == 0 || !strings.Contains(string(p.read), deployed.Name) {
			return false
		}
		nodes, _ := yamltext.Parse(p.read) // what is no YAML is no patch
		if len(nodes) != 1 {
			return false
		}

		kind := yamltext.Child(nodes[0], "kind")
		name := yamltext.Child(yamltext.Child(nodes[0], "metadata"), "name")
		return kind != nil && name != nil && kind.Value == deployed.Kind && name.Value == deployed.Name
	}

	for _, file := range f.files {
		if slices.ContainsFunc(file.parts, isPatch) {
			paths = append(paths, file.path)
		}
	}
	return paths
}
