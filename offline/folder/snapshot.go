package folder

import (
	"maps"
	"net/netip"
	"path/filepath"
	"slices"
	"strings"

	"github.com/weirnet/weir/pkg/policy/k8s"
	policytypes "github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/service/standin"
	"github.com/weirnet/weir/pkg/source"
	"github.com/weirnet/weir/pkg/source/manifest"
	"github.com/weirnet/weir/pkg/source/objects"
	"github.com/weirnet/weir/pkg/workload"
)

// Snapshot holds all objects of the folders, one version of each.
type Snapshot struct {
	Pods       map[string]*workload.Pod // by namespace/name
	Namespaces map[string]*workload.Namespace
	Nodes      map[string]*workload.Node
	APIServer  []netip.Addr                     // endpoints of the Service default/kubernetes, sorted
	Policies   map[string][]*policytypes.Policy // by resource id
	// References are the objects with which the policies were translated.
	References *k8s.References
	// Ingresses holds the Ingress objects by namespace/name; the Services are in References.
	Ingresses map[string]*workload.Ingress
	// Ports holds all declared container ports by pod, also ports without a name.
	Ports map[string][]workload.NamedPort
	// PodOrder lists the pods in the order of the file names and of their place in the
	// file.
	PodOrder []string
	// Places says where each pod is defined.
	Places map[string]objects.Place

	// Only Load fills the next fields, and the last three only with Options.Offline.
	Skipped []manifest.Skipped // the objects that were not read, sorted by kind
	Unread  []source.Problem   // those warnings of Load that tell of unknown kinds and of recipes
	Owners  map[string]Owner   // by namespace/name of the pod; a pod without a workload has none
	Objects []k8s.Object       // the policies that could be decoded, also those of wrong files
	Tests   []k8s.Document     // the tests of policies, also those of wrong files

	// Gaps tells what Options.Render left out. Unless it is a warning, that may hold a policy.
	Gaps []source.Problem
	// Refused holds those errors of Load that are about rendered objects, or about forms of Calico that are not supported.
	Refused []source.Problem
	// LeftOut holds the objects that are skipped or refused, or of which only pod templates are read. It needs Options.Offline.
	LeftOut []LeftOut
	// Partial means that objects which may create pods were not read.
	Partial bool
	// Setup is what the objects show of the nodes. It needs Options.Offline.
	Setup standin.Setup

	nodePlaces  map[string]objects.Place // where the nodes stand
	spacePlaces map[string]objects.Place // where the namespaces stand

	selectors map[ref]map[string]string // see Selector
}

// entry holds the objects of a file that are in force.
type entry struct {
	path     string
	contents *contents
	// firm means that the file is held at its former version: another file cannot take
	// over its objects.
	firm bool
	// rest means that these objects are in force but no longer in the file.
	rest bool
}

// joined holds the files in order, and for each object the file that counts.
type joined struct {
	entries []entry
	owner   map[string]string
}

// join takes the files that counted before, which may be nil.
func join(entries []entry, before map[string]string) joined {
	ordered := inOrder(entries)
	return joined{ordered, owners(ordered, before)}
}

// File holds the objects that an agent has in force from one file. Held and Leftover are as in objects.Object.
type File struct {
	Path           string
	Contents       *manifest.Contents
	Held, Leftover bool
}

// Merge makes a snapshot of an agent's files at once. The tests compare it with what pkg/source/ingest
// makes step by step. owners has the file that counts for each object, and is the next call's before.
func Merge(files []File, before map[string]string, o Options) (s *Snapshot, owners map[string]string, problems []source.Problem) {
	var entries []entry
	for _, f := range files {
		entries = append(entries, entry{f.Path, &contents{Contents: *f.Contents}, f.Held, f.Leftover})
	}
	j := join(entries, before)
	s, problems = merge(j, o)
	return s, j.owner, problems
}

// merge makes a snapshot of the files. Each object is taken from its owner.
func merge(j joined, o Options) (*Snapshot, []source.Problem) {
	pods := 0
	for _, e := range j.entries {
		pods += len(e.contents.Pods)
	}
	s := &Snapshot{
		Pods: make(map[string]*workload.Pod, pods), Namespaces: map[string]*workload.Namespace{}, Nodes: map[string]*workload.Node{},
		Policies: map[string][]*policytypes.Policy{}, Ports: map[string][]workload.NamedPort{}, Places: make(map[string]objects.Place, pods), nodePlaces: map[string]objects.Place{}, spacePlaces: map[string]objects.Place{},
		Ingresses: map[string]*workload.Ingress{},
	}
	policies, references := map[string]*objects.Policy{}, newCollector()
	var problems []source.Problem
	for _, e := range j.entries {
		taken := map[string]bool{}
		for _, id := range e.contents.Order {
			first := j.owner[id]
			if first == e.path {
				continue
			}
			taken[id] = true
			if !e.rest {
				problems = append(problems, objects.Duplicate(id, objects.Place{File: e.path, Line: e.contents.Lines[id]}, first))
			}
		}
		s.take(e.path, e.contents, taken)
		problems = append(problems, references.take(e.path, e.contents, taken)...)
		for id, p := range e.contents.Policies {
			if !taken[id] {
				policies[id] = p
			}
		}
	}
	for _, name := range slices.Sorted(maps.Keys(s.Namespaces)) {
		problems = append(problems, objects.Contradiction(s.Namespaces[name], s.spacePlaces[name])...)
	}
	problems = append(problems, s.dropForeign(references, o)...)
	s.References = references.all(s.Nodes)
	s.References.ClusterNames = clusterNames(s.Namespaces, j)
	warnings := map[string][]source.Problem{}
	for id, p := range policies {
		resolved, missing := p.Resolve(s.References, o.conversion())
		s.Policies[id], warnings[id] = resolved.Policies, slices.DeleteFunc(missing, o.assumesPresent)
	}
	for _, e := range j.entries {
		for id, p := range e.contents.Tolerated {
			warnings[id] = append(warnings[id], p)
		}
	}
	for _, id := range slices.Sorted(maps.Keys(warnings)) {
		problems = append(problems, warnings[id]...)
	}
	return s, slices.Clip(problems)
}

// assumesPresent reports whether a warning is about the Service of the API server, which every cluster has and no repository defines.
func (o Options) assumesPresent(missing source.Problem) bool {
	return o.Offline && missing.Parts.Service == "default/kubernetes"
}

// inOrder returns the entries, sorted by file name.
func inOrder(entries []entry) []entry {
	entries = slices.Clone(entries)
	slices.SortStableFunc(entries, func(a, b entry) int {
		if a.rest != b.rest { // objects that left their file come after all others
			return map[bool]int{false: -1, true: 1}[a.rest]
		}
		return strings.Compare(filepath.ToSlash(a.path), filepath.ToSlash(b.path)) // the same order on Windows
	})
	return entries
}

// owners returns for each object the file that counts. This is the first in order, but a
// held file keeps the objects that counted from it before.
func owners(ordered []entry, before map[string]string) map[string]string {
	objects := 0
	for _, e := range ordered {
		objects += len(e.contents.Order)
	}
	owner := make(map[string]string, objects)
	for _, e := range ordered {
		if !e.firm || e.rest {
			continue
		}
		for _, id := range e.contents.Order {
			if before[id] == e.path {
				owner[id] = e.path
			}
		}
	}
	for _, e := range ordered {
		for _, id := range e.contents.Order {
			if owner[id] == "" {
				owner[id] = e.path
			}
		}
	}
	return owner
}

// take adds a file's objects, except those that count from another file.
func (s *Snapshot) take(file string, c *contents, taken map[string]bool) {
	for _, p := range c.Pods {
		if key := p.Key(); !taken["Pod/"+key] {
			s.Pods[key] = p
			s.PodOrder = append(s.PodOrder, key)
			if ports := c.Ports[key]; len(ports) > 0 {
				s.Ports[key] = ports
			}
			s.Places[key] = objects.Place{File: file, Line: c.Lines["Pod/"+key]}
		}
	}
	for _, n := range c.Namespaces {
		if !taken["Namespace/"+n.Name] {
			s.Namespaces[n.Name] = n
			s.spacePlaces[n.Name] = objects.Place{File: file, Line: c.Lines["Namespace/"+n.Name]}
		}
	}
	for _, i := range c.Ingresses {
		if !taken[manifest.IngressID(i)] {
			s.Ingresses[i.Namespace+"/"+i.Name] = i
		}
	}
	for _, n := range c.Nodes {
		if !taken["Node/"+n.Name] {
			s.Nodes[n.Name] = n
			s.nodePlaces[n.Name] = objects.Place{File: file, Line: c.Lines["Node/"+n.Name]}
		}
	}
}
