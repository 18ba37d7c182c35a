package filesource

import (
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"path/filepath"
	"slices"
	"strings"

	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/policy/k8s"
	policytypes "github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/source"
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
	Places map[string]Place

	// Only Load fills the next fields, and the last three only with Options.Offline.
	Skipped []Skipped        // the objects that were not read, sorted by kind
	Unread  []source.Problem // those warnings of Load that tell of unknown kinds and of recipes
	Owners  map[string]Owner // by namespace/name of the pod; a pod without a workload has none
	Objects []k8s.Object     // the policies that could be decoded, also those of wrong files
	Tests   []k8s.Document   // the tests of policies, also those of wrong files

	uses        map[string][]k8s.Use  // of the policies, by resource id
	keys        map[string][]string   // filtered label keys, of the policies that name some
	nodePlaces  map[string]Place      // where the nodes stand
	spacePlaces map[string]Place      // where the namespaces stand
	podAt       map[netip.Addr]string // the pod that has an address of its own
	nodeAt      map[netip.Addr]string // the node that has an address
	prefixes    podPrefixes
}

// Place says where an object is defined.
type Place struct {
	File string
	Line int // from 1
}

// entry holds the objects of a file that are in force.
type entry struct {
	path     string
	contents *contents // nil: nothing
	// firm means that the file is held at its former version: another file cannot take
	// over its objects.
	firm bool
	// rest means that these objects are in force but no longer in the file.
	rest bool
}

// merger merges the files into one snapshot after every change.
type merger struct {
	options    Options
	references *k8s.References             // of the last merge
	traced     map[string]*translated      // of the last merge: policies that depend on references
	owner      map[string]string           // the file of each object in the last merge
	warned     map[string][]source.Problem // warnings about each object in the last merge
	// files are those of the last merge. It is nil if they contradict each other, or if a
	// former version of a file still counts; then the next scan must merge all files.
	files map[string]*contents
}

// ProblemsOf splits the joined errors of a file into problems.
func ProblemsOf(err error, name string) []source.Problem {
	if joined, ok := err.(interface{ Unwrap() []error }); ok {
		var out []source.Problem
		for _, e := range joined.Unwrap() {
			out = append(out, ProblemsOf(e, name)...)
		}
		return out
	}
	var fe *k8s.FieldError
	if errors.As(err, &fe) {
		return []source.Problem{problemOf(fe, name)}
	}
	return []source.Problem{{File: name, Text: err.Error()}}
}

func problemOf(fe *k8s.FieldError, name string) source.Problem {
	text := fe.Problem
	if fe.Kind != "" {
		text = fmt.Sprintf("%s (%s)", text, strings.TrimSpace(fe.Kind+" "+fe.Name))
	}
	return source.Problem{File: name, Line: fe.Line, Field: fe.Path, Text: text}
}

// joined holds the files in order, and for each object the file that counts.
type joined struct {
	entries []entry
	owner   map[string]string
}

func (m *merger) join(entries []entry) joined {
	ordered := inOrder(entries)
	return joined{ordered, owners(ordered, m.owner)}
}

// merge makes a snapshot of the files. Each object is taken from its owner.
func (m *merger) merge(j joined) (*Snapshot, []source.Problem) {
	pods := 0
	for _, e := range j.entries {
		pods += len(e.contents.pods)
	}
	s := &Snapshot{
		Pods: make(map[string]*workload.Pod, pods), Namespaces: map[string]*workload.Namespace{}, Nodes: map[string]*workload.Node{},
		Policies: map[string][]*policytypes.Policy{}, Ports: map[string][]workload.NamedPort{}, Places: make(map[string]Place, pods), nodePlaces: map[string]Place{}, spacePlaces: map[string]Place{},
	}
	m.owner = j.owner
	policies, references := map[string]*translated{}, newCollector()
	s.uses, s.Ingresses = map[string][]k8s.Use{}, map[string]*workload.Ingress{}
	s.keys = map[string][]string{}
	var problems []source.Problem
	for _, e := range j.entries {
		taken := map[string]bool{}
		for _, id := range e.contents.order {
			first := m.owner[id]
			if first == e.path {
				continue
			}
			taken[id] = true
			if !e.rest {
				problems = append(problems, source.Problem{File: e.path, Line: e.contents.lines[id], Text: fmt.Sprintf("%s is also defined in %s, so this definition is ignored; remove one of them", id, first)})
			}
		}
		s.take(e.path, e.contents, taken)
		problems = append(problems, references.take(e.path, e.contents, taken)...)
		for id, p := range e.contents.policies {
			if !taken[id] {
				policies[id], s.uses[id] = p, p.Uses
			}
		}
	}
	problems = append(problems, s.contradicted()...)
	s.prefixes = newPodPrefixes(s.Nodes, references, m.options)
	problems = append(problems, s.dropForeign()...)
	s.References = references.all(s.Nodes)
	servers, taken := s.dropServers(references.addresses[apiServer], references.server)
	s.APIServer = servers
	problems = append(problems, taken...)
	m.files = nil
	if len(problems) == 0 && !slices.ContainsFunc(j.entries, func(e entry) bool { return e.rest }) {
		m.files = map[string]*contents{}
		for _, e := range j.entries {
			m.files[e.path] = e.contents
		}
	}
	m.translate(s, policies)
	for _, e := range j.entries {
		for id, p := range e.contents.tolerated {
			m.warned[id] = append(m.warned[id], p)
		}
	}
	return s, slices.Clip(append(problems, m.warnings()...))
}

// inOrder returns the readable entries, sorted by file name.
func inOrder(entries []entry) []entry {
	entries = slices.DeleteFunc(slices.Clone(entries), func(e entry) bool { return e.contents == nil })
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
		objects += len(e.contents.order)
	}
	owner := make(map[string]string, objects)
	for _, e := range ordered {
		if !e.firm || e.rest {
			continue
		}
		for _, id := range e.contents.order {
			if before[id] == e.path {
				owner[id] = e.path
			}
		}
	}
	for _, e := range ordered {
		for _, id := range e.contents.order {
			if owner[id] == "" {
				owner[id] = e.path
			}
		}
	}
	return owner
}

// shared returns the objects that several files hold, each with the file that counts.
func (j joined) shared() map[string]string {
	var out map[string]string
	for _, e := range j.entries {
		for _, id := range e.contents.order {
			if j.owner[id] == e.path {
				continue
			}
			if out == nil {
				out = map[string]string{}
			}
			out[id] = j.owner[id]
		}
	}
	return out
}

// contradicted warns of Namespace objects in which the label with the namespace's name
// has another value. The API server sets this label, and all pods get the true name
// (labels.PodLabels).
func (s *Snapshot) contradicted() (problems []source.Problem) {
	for _, name := range slices.Sorted(maps.Keys(s.Namespaces)) {
		if said, ok := s.Namespaces[name].Labels[labels.NamespaceName]; ok && said != name {
			problems = append(problems, source.Problem{File: s.spacePlaces[name].File, Line: s.spacePlaces[name].Line, Field: "metadata.labels", Warning: true, NotTaken: true,
				Text: fmt.Sprintf("%s is %q but counts as %q, because the API server always sets this label to the name; correct or remove the label (Namespace %s)", labels.NamespaceName, said, name, name)})
		}
	}
	return problems
}

// take adds a file's objects, except those that count from another file.
func (s *Snapshot) take(file string, c *contents, taken map[string]bool) {
	for _, p := range c.pods {
		if key := p.Key(); !taken["Pod/"+key] {
			s.Pods[key] = p
			s.PodOrder = append(s.PodOrder, key)
			if ports := c.ports[key]; len(ports) > 0 {
				s.Ports[key] = ports
			}
			s.Places[key] = Place{file, c.lines["Pod/"+key]}
		}
	}
	for _, n := range c.namespaces {
		if !taken["Namespace/"+n.Name] {
			s.Namespaces[n.Name] = n
			s.spacePlaces[n.Name] = Place{file, c.lines["Namespace/"+n.Name]}
		}
	}
	for _, i := range c.ingresses {
		if !taken[ingressID(i)] {
			s.Ingresses[serviceKey(i.Namespace, i.Name)] = i
		}
	}
	for _, n := range c.nodes {
		if !taken["Node/"+n.Name] {
			s.Nodes[n.Name] = n
			s.nodePlaces[n.Name] = Place{file, c.lines["Node/"+n.Name]}
		}
	}
}
