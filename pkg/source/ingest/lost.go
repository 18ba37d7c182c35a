package ingest

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/policy/k8s"
	"github.com/weirnet/weir/pkg/source"
	"github.com/weirnet/weir/pkg/source/lastgood"
)

// Lost is an object that is known to be in force, but can be read neither from its source
// nor from the last good version.
type Lost struct {
	Object string // kind namespace/name, or another description if these are not known
	Source string // the folder; empty: it was put through the API
	File   string
	Since  time.Time

	subjects []labels.Selector // nil: see all
	all      bool
}

// String says which object cannot be read, and since when.
func (l Lost) String() string {
	return fmt.Sprintf("%s is in force, but since %s neither the object nor its last good version can be read",
		l.Object, l.Since.UTC().Format(time.DateTime)+"Z")
}

// LostVersion is a text in force that cannot be read.
type LostVersion struct {
	lastgood.Version
	Source, File string // as in Lost
}

// Selects reports whether the object may select pods with these labels.
func (l Lost) Selects(ls labels.LabelArray) bool {
	return l.all || slices.ContainsFunc(l.subjects, func(s labels.Selector) bool { return s.Matches(ls) })
}

// Lost returns an object that cannot be read and may select pods with these labels. It never waits.
func (p *Pipeline) Lost(ls labels.LabelArray) (Lost, bool) {
	for _, l := range p.allLost() {
		if l.Selects(ls) {
			return l, true
		}
	}
	return Lost{}, false
}

func (p *Pipeline) allLost() []Lost {
	if list := p.lost.Load(); list != nil {
		return *list
	}
	return nil
}

// findLost lists the lost objects, for the staged policies.
func (p *Pipeline) findLost(folders *Batch, server map[string]*storedObject, serverUnknown time.Time) (out []Lost) {
	unknown := func(dir string, since time.Time) {
		if !since.IsZero() {
			out = append(out, Lost{Object: "an unknown object of " + dir, Source: dir, File: dir, Since: since, all: true})
		}
	}

	unknown(source.Kubernetes, serverUnknown)
	for _, path := range slices.Sorted(maps.Keys(server)) {
		if s := server[path]; s.isLost() {
			out = append(out, p.lostOf(LostVersion{s.inForce.Version, source.Kubernetes, path})...)
		}
	}

	for _, dir := range p.dirs {
		unknown(dir, folders.Unknown[dir])
	}
	for _, v := range folders.Lost {
		out = append(out, p.lostOf(v)...)
	}
	return out
}

// lostOf lists the objects of a version that no other source has.
func (p *Pipeline) lostOf(v LostVersion) (out []Lost) {
	add := func(object string, subjects []labels.Selector, all bool) {
		out = append(out, Lost{Object: object, Source: v.Source, File: v.File, Since: p.opened, subjects: subjects, all: all})
	}

	for _, policy := range slices.Concat(v.Policies, v.Gateways) {
		if p.policies.translated[policy.ID] == nil {
			selected, all := subjects(policy)
			add(objectName(policy.ID), selected, all)
		}
	}
	for _, name := range v.Namespaces {
		if p.policies.namespaces[name] == nil {
			add("Namespace "+name, []labels.Selector{ofNamespace(name)}, false)
		}
	}
	if v.Named { // without the objects to which they refer, policies may mean something else
		if selected := p.policies.subjectsUsing(func(k8s.Use) bool { return true }); len(selected) > 0 {
			add("a group, service or node of "+v.File, selected, false)
		}
	}
	return out
}

// beginRecovery returns the objects that are no longer lost. They still count as lost until endRecovery,
// when their policies are in force.
func (p *Pipeline) beginRecovery(lost []Lost) (found []Lost) {
	found = slices.DeleteFunc(slices.Clone(p.allLost()), func(l Lost) bool {
		return slices.ContainsFunc(lost, func(o Lost) bool { return o.Object == l.Object && o.File == l.File })
	})
	p.newStatus = p.newStatus || len(found) > 0 || len(lost) != len(p.allLost())
	p.lost.Store(new(slices.Concat(found, lost)))
	return found
}

func (p *Pipeline) endRecovery(found, lost []Lost) {
	p.lost.Store(&lost)

	inFolder := func(v LostVersion) bool { return v.Source != "" }
	complete := p.server.unknown.IsZero() && len(p.folders.Unknown) == 0 && !slices.ContainsFunc(p.folders.Lost, inFolder)
	for _, s := range p.server.troubled {
		complete = complete && !s.isLost()
	}
	p.complete.Store(complete)

	if len(found) > 0 && p.pods != nil {
		p.pods.BuildAgain(func(ls labels.LabelArray) bool {
			return slices.ContainsFunc(found, func(l Lost) bool { return l.Selects(ls) })
		})
	}
}

// subjects returns selectors for the pods to which a policy applies. If these are not
// known, it selects all pods of its namespace, or all pods.
func subjects(p lastgood.Policy) (out []labels.Selector, all bool) {
	for _, s := range p.Subjects {
		out = append(out, labels.NewSelector(s...))
	}
	if len(out) > 0 {
		return out, false
	}
	if parts := strings.SplitN(p.ID, "/", 3); len(parts) == 3 && parts[1] != "" {
		return []labels.Selector{ofNamespace(parts[1])}, false
	}
	return nil, true
}

func ofNamespace(name string) labels.Selector {
	return labels.NewSelector(labels.Requirement{
		Source:   labels.SourceK8s,
		Key:      labels.KeyPodNamespace,
		Operator: labels.In,
		Values:   []string{name},
	})
}

// objectName prints an id for people: "NetworkPolicy shop/web".
func objectName(id string) string {
	kind, name, _ := strings.Cut(id, "/")
	return cmp.Or(kind, "an object") + " " + strings.TrimPrefix(name, "/")
}
