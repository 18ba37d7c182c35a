package lbconfig

import (
	"errors"
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"
)

// ErrNotListed means that a first list has not ended yet.
var ErrNotListed = errors.New("the first lists of the API server have not arrived")

// Cache follows the objects of one kind, as that of pkg/k8s does.
type Cache[T any] interface {
	All() ([]T, error)
	Listed() bool
	Revision() uint64
}

// Sources are the watches of an API server.
type Sources struct {
	Services Cache[Service]
	Nodes    Cache[Node]
	Slices   Cache[EndpointSlice] // nil: they are not needed
	Watch    func(path string) Cache[Object]
	NotFound func(error) bool // the server lacks the kind
}

// Watcher follows the objects of a Cluster. One goroutine may use it.
type Watcher struct {
	Sources
	kinds    map[string][]version // by name: v2, and v2alpha1 once the server has lacked v2
	lastGood map[types.UID]string
}

type version struct {
	path  string
	cache Cache[Object]
}

// NewWatcher starts the watches of Cilium's kinds.
func NewWatcher(sources Sources) *Watcher {
	w := &Watcher{Sources: sources, kinds: map[string][]version{}}
	for _, kind := range Kinds {
		w.follow(kind, "v2")
	}
	return w
}

func (w *Watcher) follow(kind Kind, name string) {
	path := "/apis/cilium.io/" + name + "/" + kind.Resource
	w.kinds[kind.Name] = append(w.kinds[kind.Name], version{path, w.Watch(path)})
}

// served returns the version in which the server has a kind. Cilium's own CRDs may lack v2.
func (w *Watcher) served(kind Kind) version {
	if _, err := w.kinds[kind.Name][0].cache.All(); !w.NotFound(err) {
		return w.kinds[kind.Name][0]
	}
	if len(w.kinds[kind.Name]) == 1 {
		w.follow(kind, "v2alpha1")
	}
	return w.kinds[kind.Name][1]
}

// Path returns the path at which the objects of a kind are written.
func (w *Watcher) Path(kind Kind) string { return w.served(kind).path }

// Revision changes when the result of Cluster does. Read it first.
func (w *Watcher) Revision() uint64 {
	sum := w.Services.Revision() + w.Nodes.Revision()
	if w.Slices != nil {
		sum += w.Slices.Revision()
	}
	for _, kind := range Kinds {
		sum += w.served(kind).cache.Revision()
	}
	return sum
}

// Cluster returns all objects, or fails if a kind cannot be read.
func (w *Watcher) Cluster() (c Cluster, err error) {
	c.Services = Relevant(read(w.Services, &err))
	c.Nodes = read(w.Nodes, &err)
	if w.Slices != nil {
		c.Slices = read(w.Slices, &err)
	}

	lastGood := map[types.UID]string{}
	for _, kind := range Kinds {
		for _, o := range read(w.served(kind).cache, &err) {
			r := kind.Resolve(o, w.lastGood[o.UID])
			c.Objects = append(c.Objects, r)
			lastGood[o.UID] = r.LastGood
		}
	}
	if err != nil {
		return Cluster{}, err
	}

	w.lastGood = lastGood
	sortObjects(c.Objects)
	slices.SortFunc(c.Nodes, func(a, b Node) int { return OldestFirst(&a.ObjectMeta, &b.ObjectMeta) })
	return c, nil
}

// Resolve returns objects that were listed past the cache, as Cluster would.
func (w *Watcher) Resolve(kind Kind, objects []Object) (out []Resolved) {
	for _, o := range objects {
		out = append(out, kind.Resolve(o, w.lastGood[o.UID]))
	}
	sortObjects(out)
	return out
}

func sortObjects(objects []Resolved) {
	slices.SortStableFunc(objects, func(a, b Resolved) int { return OldestFirst(&a.ObjectMeta, &b.ObjectMeta) })
}

// Relevant returns the Services that have or had outside addresses, the oldest first.
func Relevant(all []Service) []Service {
	all = slices.DeleteFunc(all, func(s Service) bool {
		return s.Spec.Type != corev1.ServiceTypeLoadBalancer && len(s.Spec.ExternalIPs)+len(s.Status.Conditions) == 0
	})
	slices.SortFunc(all, func(a, b Service) int { return OldestFirst(&a.ObjectMeta, &b.ObjectMeta) })
	return all
}

// read returns the objects of a cache, and keeps the first error.
func read[T any](c Cache[T], first *error) (all []T) {
	if *first != nil {
		return nil
	}
	*first = ErrNotListed
	if c.Listed() {
		all, *first = c.All()
	}
	return all
}
