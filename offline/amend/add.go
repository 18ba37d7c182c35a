package amend

import (
	"cmp"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/weirnet/weir/offline/denials"
	"github.com/weirnet/weir/offline/proposal"
	"github.com/weirnet/weir/offline/simulate"
	"github.com/weirnet/weir/offline/yamltext"
	"github.com/weirnet/weir/pkg/policy/api"
	"github.com/weirnet/weir/pkg/policy/k8s"
	"github.com/weirnet/weir/pkg/policy/pernamespace"
	"github.com/weirnet/weir/pkg/policy/types"
)

// holder is a policy of a namespace or of a group of them, with one selector, which can get rules.
type holder struct {
	*place
	*types.Policy // as it is deployed
}

// Add puts each addition into its workload's own policy, or else into a new one. inForce has the policies by which they were found.
func (f *Folder) Add(additions []denials.Addition, inForce simulate.Sketch) error {
	holders := f.holders(inForce)
	byHolder := map[*holder][]denials.Addition{}
	var homeless []denials.Addition
	for _, a := range additions {
		if a.NeedsNewPolicy(additions) {
			homeless = append(homeless, a)
			continue
		}

		h, err := holderFor(a, holders)
		if err != nil {
			return err
		}

		if h == nil {
			homeless = append(homeless, a)
		} else {
			byHolder[h] = append(byHolder[h], a)
		}
	}

	for _, h := range holders {
		if len(byHolder[h]) == 0 {
			continue
		}

		written, err := denials.NewPolicy(h.Resource.Name, h.isPlain(), byHolder[h]...)
		if err == nil {
			err = f.extend(h.place, written.Rules)
		}
		if errors.Is(err, yamltext.ErrNoPlace) {
			homeless = append(homeless, byHolder[h]...)
		} else if err != nil {
			return fmt.Errorf("adding rules to %s: %w", h.file.path, err)
		}
	}
	return f.addPolicies(homeless, holders, inForce)
}

// Repair is Add for a whole plan, whose leftovers it deletes if they can be edited.
func (f *Folder) Repair(plan denials.Plan, inForce simulate.Sketch) error {
	var leaving []*place
	for _, leftover := range plan.Leftovers {
		if i := slices.IndexFunc(f.places, func(p *place) bool { return p.deployed[0].ID() == leftover.Resource.ID() }); i >= 0 {
			leaving = append(leaving, f.places[i])
			f.places = slices.Delete(f.places, i, i+1)
		}
	}

	// The deletions come last, because a file that they would leave empty may get a new policy.
	err := f.Add(plan.Additions, inForce)
	for _, p := range leaving {
		f.deletePolicy(p)
	}
	return err
}

// holders leaves out a waiting policy unless it is in force, because a rule in it would not end a denial.
func (f *Folder) holders(inForce simulate.Sketch) (all []*holder) {
	for _, p := range f.places {
		isSame := func(other *types.Policy) bool { return other.Resource.ID() == p.written.ID() }
		if p.isWaiting && !slices.ContainsFunc(inForce.Policies, isSame) {
			continue
		}

		translated, err := k8s.Translate(p.deployed[0], k8s.Options{ClusterName: inForce.Cluster})
		isNamespaced := p.written.Kind == k8s.KindNetworkPolicy || p.written.Kind == api.KindNamespaced
		isDismissal := strings.HasPrefix(p.written.Name, denials.DismissalPrefix)
		if !isDismissal && (isNamespaced || pernamespace.GroupsOf(translated.Policies) != nil) && err == nil && len(translated.Policies) == 1 && p.spec() != nil {
			all = append(all, &holder{p, translated.Policies[0]})
		}
	}
	return all
}

// holderFor returns the workload's own policy that can hold a rule without isolating a pod, or nil.
func holderFor(a denials.Addition, holders []*holder) (*holder, error) {
	own := slices.DeleteFunc(slices.Clone(holders), func(h *holder) bool { return !a.BelongsIn(h.Policy) })
	for i, h := range own {
		if j := slices.IndexFunc(own[:i], func(o *holder) bool { return o.Resource.ID() == h.Resource.ID() }); j >= 0 {
			return nil, fmt.Errorf("%s and %s both have %s; give the folder of one environment", own[j].file.path, h.file.path, h.Resource)
		}
	}

	var candidates []proposal.Candidate
	for _, h := range own {
		candidates = append(candidates, proposal.Candidate{Policy: h.Policy, KeepsIsolation: h.neverIsolates(a.Direction)})
	}
	if i := a.Target.Holder(candidates); i >= 0 {
		return own[i], nil
	}
	return nil, nil
}

func (p *place) isPlain() bool { return p.written.Kind == k8s.KindNetworkPolicy }

func (p *place) neverIsolates(direction types.Direction) bool {
	setting := yamltext.Child(yamltext.Child(p.spec(), "enableDefaultDeny"), direction.String())
	return setting != nil && setting.Value == "false"
}

// root returns the document as it is now.
func (p *place) root() *yaml.Node {
	nodes, _ := yamltext.Parse(p.text) // each edit has been read again
	return nodes[0]
}

func (p *place) namesNamespace() bool {
	return yamltext.Child(yamltext.Child(p.root(), "metadata"), "namespace") != nil
}

func (p *place) spec() *yaml.Node { return yamltext.Child(p.root(), "spec") }

// extend adds all the rules that a policy lacks, or none.
func (f *Folder) extend(p *place, rules []proposal.Rule) (err error) {
	spec := p.spec()
	rules = slices.DeleteFunc(slices.Clone(rules), func(r proposal.Rule) bool {
		return slices.ContainsFunc(items(spec, r.Direction.String()), func(listed *yaml.Node) bool { return yamltext.Equal(listed, r.Node) })
	})

	text := p.text
	for _, r := range rules {
		if text, err = yamltext.Item(text, 0, []string{"spec", r.Direction.String()}, r.Node); err != nil {
			return err
		}
	}

	p.text = text
	p.file.added += len(rules)
	f.noteRules(p.deployed[0], rules)
	return nil
}

// addPolicies writes a new policy for each workload and kind.
func (f *Folder) addPolicies(additions []denials.Addition, holders []*holder, inForce simulate.Sketch) error {
	taken := map[string]bool{}
	for _, p := range inForce.Policies {
		taken[path.Join(p.Resource.Namespace, p.Resource.Name)] = true
	}
	for _, p := range f.places {
		taken[path.Join(p.written.Namespace, p.written.Name)] = true
	}

	for _, group := range denials.ByPolicy(additions) {
		a := group[0]
		prefix := proposal.Prefix
		if a.Denies {
			prefix = denials.DismissalPrefix
		}
		name := prefix + a.Name
		for n := 2; taken[path.Join(a.PolicyNamed(name))]; n++ {
			name = fmt.Sprintf("%s%s-%d", prefix, a.Name, n)
		}
		taken[path.Join(a.PolicyNamed(name))] = true

		policy, err := denials.NewPolicy(name, a.Target.IsNetworkPolicy, group...)
		if err != nil {
			return err
		}
		f.Notes = append(f.Notes, policy.Notes...)

		var beside *file
		if own := slices.IndexFunc(holders, func(h *holder) bool { return a.BelongsIn(h.Policy) }); own >= 0 {
			beside = holders[own].file
		}
		for _, one := range group {
			beside = cmp.Or(f.unlistedIsolator(one, inForce.Policies), beside)
		}

		err = f.addPolicy(newPolicy{Resource: policy.Object.Resource, workload: a.Name, text: policy.Text, rules: len(policy.Rules)}, beside)
		if err != nil {
			return err
		}
	}
	return nil
}
