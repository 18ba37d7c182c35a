package amend

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/weirnet/weir/internal/offline/denials"
	"github.com/weirnet/weir/internal/offline/yamledit"
	"github.com/weirnet/weir/pkg/offline/simulate"
	"github.com/weirnet/weir/pkg/policy/api"
	"github.com/weirnet/weir/pkg/policy/k8s"
	"github.com/weirnet/weir/pkg/policy/types"
)

// place is a policy in a plain file.
type place struct {
	*types.Policy
	file     *file
	document int
}

// Add puts the additions into the texts. inForce has the policies by which they were found.
func (f *Folder) Add(additions []denials.Addition, inForce simulate.Sketch) error {
	places := f.places(inForce)
	byPlace := map[*place][]denials.Addition{}
	var homeless []denials.Addition
	for _, a := range additions {
		p, err := placeFor(a, places)
		if err != nil {
			return err
		}

		if p == nil {
			homeless = append(homeless, a)
		} else {
			byPlace[p] = append(byPlace[p], a)
		}
	}

	for _, p := range places {
		if err := p.extend(byPlace[p]); errors.Is(err, yamledit.ErrNoPlace) {
			homeless = append(homeless, byPlace[p]...)
		} else if err != nil {
			return fmt.Errorf("adding rules to %s: %w", p.file.path, err)
		}
	}
	return f.addPolicies(homeless, places, inForce)
}

// places returns the policies that are whole documents of plain files.
func (f *Folder) places(inForce simulate.Sketch) (all []*place) {
	for _, file := range f.files {
		nodes, _ := yamledit.Parse(file.text) // a file that is no YAML has no place
		for i, node := range nodes {
			if policy := policyOf(node, file.path, inForce); policy != nil {
				all = append(all, &place{policy, file, i})
			}
		}
	}
	return all
}

// policyOf returns nil unless a document is a namespaced policy with one selector.
func policyOf(node *yaml.Node, path string, inForce simulate.Sketch) *types.Policy {
	documents, err := k8s.FromNode(node, path)
	if err != nil || yamledit.Child(node, "spec") == nil || yamledit.Child(node, "specs") != nil || len(documents) != 1 {
		return nil
	}
	d := documents[0]
	if d.Kind != k8s.KindNetworkPolicy && d.Kind != api.KindNamespaced {
		return nil
	}

	// Kustomize or kubectl gives such a file its namespace. One that serves several namespaces is not a workload's own.
	for _, p := range inForce.Policies {
		if d.Namespace != "" || p.Resource.Kind != d.Kind || p.Resource.Name != d.Name {
			continue
		}
		if d.DefaultNamespace != "" && d.DefaultNamespace != p.Resource.Namespace {
			return nil
		}
		d.DefaultNamespace = p.Resource.Namespace
	}

	object, err := d.Policy()
	if err != nil {
		return nil
	}
	policies, err := k8s.Translate(object, k8s.Options{ClusterName: inForce.Cluster})
	if err != nil || len(policies) != 1 {
		return nil
	}
	return policies[0]
}

// placeFor returns the workload's own policy that can hold a rule without isolating a pod, or nil.
func placeFor(a denials.Addition, places []*place) (*place, error) {
	own := slices.DeleteFunc(slices.Clone(places), func(p *place) bool { return !a.BelongsIn(p.Policy) })
	for i, p := range own {
		if j := slices.IndexFunc(own[:i], func(o *place) bool { return o.Resource.ID() == p.Resource.ID() }); j >= 0 {
			return nil, fmt.Errorf("%s and %s both have %s; give the folder of one environment", own[j].file.path, p.file.path, p.Resource)
		}
	}

	isolating := slices.IndexFunc(own, func(p *place) bool {
		return denials.Isolates(p.Policy, a.Direction) && (a.IsPlain() || !p.isPlain())
	})
	if isolating >= 0 {
		return own[isolating], nil
	}
	if i := slices.IndexFunc(own, func(p *place) bool { return p.neverIsolates(a.Direction) }); i >= 0 {
		return own[i], nil
	}
	return nil, nil
}

func (p *place) isPlain() bool { return p.Resource.Kind == k8s.KindNetworkPolicy }

func (p *place) neverIsolates(direction types.Direction) bool {
	setting := yamledit.Child(p.field("enableDefaultDeny"), direction.String())
	return setting != nil && setting.Value == "false"
}

// field returns a field of the policy's spec as it is now, or nil.
func (p *place) field(name string) *yaml.Node {
	nodes, _ := yamledit.Parse(p.file.text) // each edit has been read again
	return yamledit.Child(yamledit.Child(nodes[p.document], "spec"), name)
}

// extend adds all the rules that the policy lacks, or none.
func (p *place) extend(additions []denials.Addition) error {
	if len(additions) == 0 {
		return nil
	}
	written, err := denials.NewPolicy(p.Resource.Name, p.isPlain(), additions...)
	if err != nil {
		return err
	}

	text, added := p.file.text, 0
	for _, r := range written.Rules {
		key := r.Direction.String()
		isSame := func(listed *yaml.Node) bool { return yamledit.Equal(listed, r.Node) }
		if list := p.field(key); list != nil && slices.ContainsFunc(list.Content, isSame) {
			continue
		}

		if text, err = yamledit.Item(text, p.document, []string{"spec", key}, r.Node); err != nil {
			return err
		}
		added++
	}

	p.file.text = text
	p.file.rules += added
	return nil
}

// addPolicies writes a new policy for each workload.
func (f *Folder) addPolicies(additions []denials.Addition, places []*place, inForce simulate.Sketch) error {
	taken := map[string]bool{}
	for _, p := range inForce.Policies {
		taken[p.Resource.Namespace+"/"+p.Resource.Name] = true
	}
	for _, p := range places {
		taken[p.Resource.Namespace+"/"+p.Resource.Name] = true
	}

	for _, group := range denials.BySubject(additions) {
		a := group[0]
		name := "suggested-" + a.Name
		for n := 2; taken[a.Namespace+"/"+name]; n++ {
			name = fmt.Sprintf("suggested-%s-%d", a.Name, n)
		}
		taken[a.Namespace+"/"+name] = true

		policy, err := denials.NewPolicy(name, denials.FitNetworkPolicy(group), group...)
		if err != nil {
			return err
		}

		own := slices.IndexFunc(places, func(p *place) bool { return a.BelongsIn(p.Policy) })
		switch {
		case own >= 0 && places[own].file.add(policy):
		case f.dir != "":
			f.addByName(a, policy)
		case !f.files[0].add(policy):
			return fmt.Errorf("%s needs a new policy, but %s cannot take another document; give its folder", a.Name, f.files[0].path)
		}
	}
	return nil
}

// addByName adds a policy to NAMESPACE/WORKLOAD.yaml, or to the next such file if that one cannot take it.
func (f *Folder) addByName(a denials.Addition, policy denials.Policy) {
	dir := f.dir
	if exists(filepath.Join(dir, "Chart.yaml")) {
		dir = filepath.Join(dir, "templates")
	}

	path := filepath.Join(dir, a.Namespace, a.Name+".yaml")
	for n := 2; ; n++ {
		i := slices.IndexFunc(f.files, func(known *file) bool { return known.path == path })
		if i >= 0 && f.files[i].add(policy) {
			return
		}
		if i < 0 && !exists(path) {
			f.files = append(f.files, &file{path: path, text: []byte(policy.Text), mode: 0o666, isNew: true, rules: len(policy.Rules)})
			return
		}
		path = filepath.Join(dir, a.Namespace, fmt.Sprintf("%s-%d.yaml", a.Name, n))
	}
}

// add reports whether the file can take one more document.
func (f *file) add(policy denials.Policy) bool {
	text, err := yamledit.Document(f.text, policy.Text)
	// kubectl reads a text that begins with a brace as JSON.
	if err != nil || strings.HasPrefix(strings.TrimLeft(string(f.text), "\ufeff \t\r\n"), "{") {
		return false
	}

	f.text = text
	f.rules += len(policy.Rules)
	return true
}
