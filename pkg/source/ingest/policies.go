package ingest

import (
	"cmp"
	"maps"
	"net/netip"
	"reflect"
	"slices"

	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/mesh"
	"github.com/weirnet/weir/pkg/policy/budget"
	"github.com/weirnet/weir/pkg/policy/k8s"
	policytypes "github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/source"
	"github.com/weirnet/weir/pkg/source/kinds"
	"github.com/weirnet/weir/pkg/source/objects"
	"github.com/weirnet/weir/pkg/workload"
)

// policies translates policies with the objects that they refer to. It has its own copy of
// these, which lags behind the tables while a change waits.
type policies struct {
	registry
	options  objects.Options
	problems problemSet

	references k8s.References
	namespaces map[string]*workload.Namespace
	ingresses  map[string]*workload.Ingress

	translated map[string]*objects.Policy  // by resource id
	users      map[k8s.Use]map[string]bool // the ids of the policies that depend on an object
	keys       map[string]int              // how many policies name each filtered label key

	limits      budget.Limits
	podPrefixes []netip.Prefix // beside those of the Nodes
	closed      budget.Objects // the closed forms of the policies that do not fit

	isFarBelowLimits bool // the policies fit whatever the pod prefixes are, so a new Node needs no look at them
}

func newPolicies(cfg Config) *policies {
	return &policies{
		registry:    newRegistry(),
		options:     cfg.Options,
		limits:      cfg.Limits,
		podPrefixes: cfg.PodPrefixes,
		references: k8s.References{
			Groups:   map[string]*workload.CIDRGroup{},
			Services: map[string]*workload.Service{},
			Nodes:    map[string]*workload.Node{},
		},
		namespaces: map[string]*workload.Namespace{},
		ingresses:  map[string]*workload.Ingress{},
		translated: map[string]*objects.Policy{},
		users:      map[k8s.Use]map[string]bool{},
		keys:       map[string]int{},
	}
}

// versions holds the former and the new rules of a changed policy; nil: it did not or does not exist.
type versions struct{ old, now []*policytypes.Policy }

// stage makes a change, and returns the policies that differ by id. undo takes it back.
func (ps *policies) stage(next definitions, references rows) (delta map[string]versions, undo func()) {
	dirty := map[string]bool{}
	affectsBudget := false
	setReference := func(id string, row any) any {
		old := ps.swapReference(id, row)
		affectsBudget = affectsBudget || (!ps.isFarBelowLimits && movesPodPrefixes(old, row))
		if kind, key := splitID(id); !sameForPolicies(old, row) {
			maps.Copy(dirty, ps.users[k8s.Use{Kind: kind, Name: key}])
			maps.Copy(dirty, ps.users[k8s.Use{Kind: kind}])
		}
		return old
	}

	formerReferences := rows{}
	for id, row := range references {
		formerReferences[id] = setReference(id, row)
	}
	former := ps.set(next, func(id string, _, now *objects.Object) {
		dirty[id] = true
		if now == nil {
			setReference(id, nil)
		} else {
			setReference(id, now.Value)
		}
	})

	before := map[string][]*policytypes.Policy{}
	for id := range dirty {
		inForce := ps.inForce(id)
		if v := ps.translate(id); !reflect.DeepEqual(v.old, v.now) {
			before[id] = inForce
			affectsBudget = affectsBudget || slices.ContainsFunc(slices.Concat(v.old, v.now), budget.Matters)
		}
	}
	if affectsBudget {
		ps.closeExcess(before)
	}

	delta = map[string]versions{}
	for id, old := range before {
		if now := ps.inForce(id); !reflect.DeepEqual(old, now) {
			delta[id] = versions{old, now}
		}
	}
	return delta, func() { ps.stage(former, formerReferences) }
}

// swapReference stores a row, and returns the former one. It ignores the ids of policies.
func (ps *policies) swapReference(id string, row any) any {
	switch kind, key := splitID(id); kind {
	case kinds.Service:
		return swap(ps.references.Services, key, row)
	case kinds.Node:
		return swap(ps.references.Nodes, key, row)
	case kinds.CIDRGroup:
		return swap(ps.references.Groups, key, row)
	case kinds.Namespace:
		old := swap(ps.namespaces, key, row)
		ps.references.ClusterNames = cmp.Or(ps.namespaces[mesh.NamesNamespace], &workload.Namespace{}).ClusterNames
		return old
	case "Ingress":
		return swap(ps.ingresses, key, row)
	}
	return nil
}

func swap[T any](m map[string]*T, key string, row any) any {
	old := m[key]
	now, _ := row.(*T)
	setOrDelete(m, key, now)
	if old == nil {
		return nil
	}
	return old
}

// sameForPolicies reports whether two rows give the same translations. A Service with a selector
// stands for its pods, so its slices do not count.
func sameForPolicies(old, now any) bool {
	a, _ := old.(*workload.Service)
	b, _ := now.(*workload.Service)
	if a == nil || b == nil {
		return reflect.DeepEqual(old, now)
	}
	return maps.Equal(a.Labels, b.Labels) &&
		maps.Equal(a.Selector, b.Selector) &&
		(len(a.Selector) > 0 || slices.Equal(a.Addresses, b.Addresses))
}

// translate renews the translation and the problems of an object, which need not be a policy.
func (ps *policies) translate(id string) (v versions) {
	count := func(p *objects.Policy, by int) []*policytypes.Policy {
		if p == nil {
			return nil
		}
		for _, use := range p.Uses {
			setInner(ps.users, use, id, by > 0)
		}
		for _, key := range p.Keys {
			setOrDelete(ps.keys, key, ps.keys[key]+by)
		}
		return p.Policies
	}

	var warnings []source.Problem
	p := valueOf[objects.Policy](ps.owners[id])
	if p != nil {
		p, warnings = p.Resolve(&ps.references, ps.options)
	}

	v.old = count(ps.translated[id], -1)
	v.now = count(p, 1)
	setOrDelete(ps.translated, id, p)
	ps.problems.set(id, append(ps.problemsOf(id), warnings...))
	return v
}

// namedKeys returns the filtered label keys that the policies name, sorted.
func (ps *policies) namedKeys() []string { return slices.Sorted(maps.Keys(ps.keys)) }

// subjectsUsing returns the subjects of the policies that have a use for which wanted is true.
func (ps *policies) subjectsUsing(wanted func(k8s.Use) bool) (out []labels.Selector) {
	for use, ids := range ps.users {
		if !wanted(use) {
			continue
		}
		for id := range ids {
			for _, p := range ps.translated[id].Policies {
				out = append(out, p.Subject)
			}
		}
	}
	return out
}
