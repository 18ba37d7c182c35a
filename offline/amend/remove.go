package amend

import (
	"errors"
	"fmt"
	"slices"
	"strconv"

	"go.yaml.in/yaml/v3"

	"github.com/weirnet/weir/offline/yamltext"
	"github.com/weirnet/weir/pkg/policy/k8s"
	"github.com/weirnet/weir/pkg/policy/types"
)

// Removal is what Remove has done.
type Removal struct {
	Gone    []string         // the workloads that the folder had rules for, apart from those of Kept
	Deleted []types.Resource // the policies that the folder no longer has, and kubectl apply leaves in the cluster
	Left    []types.Resource // those that have rules for gone workloads, and cannot be edited
	Kept    []Kept
}

// Kept is a document that may have rules for gone workloads, and stays for lack of evidence.
type Kept struct {
	Path string   `json:"path"`
	Gone []string `json:"gone"` // empty if its namespace is unknown
	Why  string   `json:"why"`
}

// Remove takes away the policies of the workloads that are gone, and these workloads from the peers of other policies.
// A direction that loses its last rule stays isolated. findUsers is only called if there may be something to remove.
func (f *Folder) Remove(pods *Census, findUsers func() ([]User, error)) (r Removal, err error) {
	pods = pods.With(f.deployed.Pods)
	candidates := slices.DeleteFunc(slices.Clone(f.deployed.Policies), func(o k8s.Object) bool {
		return o.Namespace != UnknownNamespace && gonePartsOf(f.translate(o), pods) == nil
	})
	if len(candidates) == 0 {
		return r, nil
	}

	users, err := findUsers()
	if err != nil {
		return r, fmt.Errorf("nothing was removed, because it is not known what else uses the files: %w", err)
	}
	usersOf := usersByFile(users)

	for _, o := range candidates {
		p := f.placeOf(o)
		why, err := f.objection(o, p, usersOf[realPath(o.File)], pods)
		if err != nil {
			return r, err
		}

		gone := pods.Gone(f.translate(o))
		if why != "" {
			r.Kept = append(r.Kept, Kept{Path: o.File, Gone: append([]string{}, gone...), Why: why})
			continue
		}

		r.Gone = append(r.Gone, gone...)
		if p == nil {
			r.Left = append(r.Left, o.Resource)
		} else if err := f.removeFrom(p, pods, &r); err != nil {
			return r, fmt.Errorf("removing rules from %s: %w", p.file.path, err)
		}
	}

	slices.Sort(r.Gone)
	r.Gone = slices.Compact(r.Gone)
	return r, nil
}

// removeFrom deletes or prunes one document, and notes the outcome.
func (f *Folder) removeFrom(p *place, pods *Census, r *Removal) error {
	if policies := f.translate(p.deployed[0]); len(policies) > 0 && all(policies, pods.IsObsolete) {
		f.deletePolicy(p)
		r.Deleted = append(r.Deleted, p.deployed[0].Resource)
		return nil
	}

	err := f.prune(p, pods)
	if errors.Is(err, yamltext.ErrNoPlace) {
		r.Left = append(r.Left, p.deployed[0].Resource)
		return nil
	}
	return err
}

// gonePart is a peer of a rule in one of a document's policies. The rule -1 stands for the whole policy.
type gonePart struct{ policy, rule, peer int }

// gonePartsOf returns what a removal would take from a document, in a form that does not depend on its labels.
func gonePartsOf(policies []*types.Policy, pods *Census) (parts []gonePart) {
	for i, policy := range policies {
		if pods.IsObsolete(policy) {
			parts = append(parts, gonePart{policy: i, rule: -1})
		}
		for j, r := range policy.Rules {
			for _, peer := range gonePeers(r, policy, pods) {
				parts = append(parts, gonePart{policy: i, rule: j, peer: peer})
			}
		}
	}
	return parts
}

func all[T any](items []T, meets func(T) bool) bool {
	return !slices.ContainsFunc(items, func(item T) bool { return !meets(item) })
}

// gonePeers returns their indexes, the highest first.
func gonePeers(r types.Rule, p *types.Policy, pods *Census) (indexes []int) {
	for i, peer := range slices.Backward(r.Peers) {
		if r.Verdict == types.Allow && pods.IsGone(peer, p) {
			indexes = append(indexes, i)
		}
	}
	return indexes
}

func (f *Folder) deletePolicy(p *place) {
	for _, s := range p.sections() {
		p.file.removed += len(s.rules)
	}
	p.removeDocument()
	f.pending = append(f.pending, "# delete "+p.deployed[0].Placed()+"\n")

	if isBlank(p.file.text()) && !f.isFile {
		p.file.isDeleted = true
		f.unlist(p.file.path)
	}
}

// section is a list of allowing rules in a document.
type section struct {
	name      string   // as in types.RuleRef
	spec      []string // the path of the mapping that has the list
	direction types.Direction
	rules     []*yaml.Node
}

func (s section) path(more ...string) []string {
	return slices.Concat(s.spec, []string{s.direction.String()}, more)
}

func (p *place) sections() (all []section) {
	add := func(spec *yaml.Node, prefix string, path ...string) {
		for _, d := range []types.Direction{types.Ingress, types.Egress} {
			all = append(all, section{name: prefix + d.String(), spec: path, direction: d, rules: items(spec, d.String())})
		}
	}

	root := p.root()
	add(yamltext.Child(root, "spec"), "", "spec")
	for i, spec := range items(root, "specs") {
		add(spec, fmt.Sprintf("specs[%d].", i), "specs", strconv.Itoa(i))
	}
	return all
}

// prune removes all gone peers from a policy, or none.
func (f *Folder) prune(p *place, pods *Census) (err error) {
	type position struct {
		section string
		index   int
	}
	gone := map[position][]int{}
	peers := map[position]int{}
	for _, policy := range f.translate(p.written) {
		for _, r := range policy.Rules {
			if indexes := gonePeers(r, policy, pods); indexes != nil {
				at := position{r.Ref.Section, r.Ref.Index}
				gone[at], peers[at] = indexes, len(r.Peers)
			}
		}
	}
	if len(gone) == 0 {
		return nil
	}

	text := p.text
	for _, s := range p.sections() {
		left := len(s.rules)
		for i := range slices.Backward(s.rules) {
			at := position{s.name, i}
			if text, err = s.withoutPeers(text, i, gone[at], peers[at]); err != nil {
				return err
			}
			if gone[at] != nil && len(gone[at]) == peers[at] {
				left--
			}
		}

		if left == 0 && len(s.rules) > 0 {
			if text, err = p.keepIsolated(text, s); err != nil {
				return err
			}
		}
	}

	p.text = text
	p.file.removed += len(gone)
	f.pending = append(f.pending, "# remove the peers that are gone from "+p.deployed[0].Placed()+"\n")
	return nil
}

// selectorLists are the fields of a rule that have one item for each of its peers.
var selectorLists = []string{"from", "to", "fromEndpoints", "toEndpoints"}

// withoutPeers removes some of a rule's peers. With the last one the rule goes, because a rule without peers may allow everybody.
func (s section) withoutPeers(text []byte, rule int, gone []int, peers int) (_ []byte, err error) {
	if gone == nil {
		return text, nil
	}

	list := slices.IndexFunc(selectorLists, func(key string) bool { return len(items(s.rules[rule], key)) == peers })
	switch {
	case list < 0:
		return nil, yamltext.ErrNoPlace
	case len(gone) == peers:
		return yamltext.Remove(text, 0, s.path(), rule)
	}

	for _, index := range gone {
		if text, err = yamltext.Remove(text, 0, s.path(strconv.Itoa(rule), selectorLists[list]), index); err != nil {
			return nil, err
		}
	}
	return text, nil
}

// keepIsolated is for a section that has lost its last rule.
func (p *place) keepIsolated(text []byte, s section) (_ []byte, err error) {
	if !p.isPlain() { // the empty rule isolates, and matches nobody
		return yamltext.Item(text, 0, s.path(), &yaml.Node{Kind: yaml.MappingNode, Style: yaml.FlowStyle})
	}
	if s.direction == types.Ingress || len(items(p.spec(), "policyTypes")) > 0 {
		return text, nil
	}

	for _, direction := range []string{"Ingress", "Egress"} {
		if text, err = yamltext.Item(text, 0, []string{"spec", "policyTypes"}, scalar(direction)); err != nil {
			return nil, err
		}
	}
	return text, nil
}
