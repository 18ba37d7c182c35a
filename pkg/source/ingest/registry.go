package ingest

import (
	"maps"
	"slices"

	"github.com/weirnet/weir/pkg/source"
	"github.com/weirnet/weir/pkg/source/objects"
)

// File replaces the objects that are in force from one file.
type File struct {
	Path    string
	Former  []string // the ids of its objects until now
	Objects []*objects.Object
}

// definitions holds all definitions of some objects by id. The first one counts.
type definitions map[string][]*objects.Object

// registry knows which definition of each object counts.
type registry struct {
	owners map[string]*objects.Object
	rivals map[string][]*objects.Object // the other definitions; rare
}

func newRegistry() registry {
	return registry{owners: map[string]*objects.Object{}, rivals: map[string][]*objects.Object{}}
}

// all returns a new list of an object's definitions.
func (r registry) all(id string) []*objects.Object {
	if owner := r.owners[id]; owner != nil {
		return append([]*objects.Object{owner}, r.rivals[id]...)
	}
	return nil
}

// resolve returns the definitions after a change of files, for the ids that are wanted. It changes
// nothing. stored names the files that counted before a restart, and may be nil.
func (r registry) resolve(files []File, wanted func(id string) bool, stored map[string]string) definitions {
	next := definitions{}
	current := func(id string) []*objects.Object {
		if list, ok := next[id]; ok {
			return list
		}
		return r.all(id)
	}

	for _, f := range files {
		for _, id := range f.Former {
			if wanted(id) {
				next[id] = slices.DeleteFunc(current(id), func(o *objects.Object) bool { return o.File == f.Path })
			}
		}
		for _, o := range f.Objects {
			if wanted(o.ID) {
				next[o.ID] = append(current(o.ID), o)
			}
		}
	}

	for id, list := range next {
		if len(list) < 2 {
			continue
		}
		former := stored[id]
		if owner := r.owners[id]; owner != nil {
			former = owner.Path()
		}

		slices.SortFunc(list, objects.Compare)
		// A held definition that counted before stays first.
		if i := slices.IndexFunc(list, func(o *objects.Object) bool { return o.Held && !o.Leftover && o.Path() == former }); i > 0 {
			held := list[i]
			next[id] = slices.Insert(slices.Delete(list, i, i+1), 0, held)
		}
	}
	return next
}

// set stores definitions, and returns those that undo this. It calls changed with the former and
// the new owner of each object; either may be nil.
func (r registry) set(next definitions, changed func(id string, old, now *objects.Object)) (undo definitions) {
	undo = make(definitions, len(next))
	for id, list := range next {
		old := r.owners[id]
		undo[id] = r.all(id)

		delete(r.owners, id)
		delete(r.rivals, id)
		if len(list) > 0 {
			r.owners[list[0].ID] = list[0]
		}
		if len(list) > 1 {
			r.rivals[id] = list[1:]
		}
		changed(id, old, r.owners[id])
	}
	return undo
}

// problemsOf returns the tolerated mistakes of an object's definitions, and a problem for each that does not count.
func (r registry) problemsOf(id string) (out []source.Problem) {
	for i, o := range r.all(id) {
		if i > 0 && !o.Leftover {
			out = append(out, objects.Duplicate(id, o.Place(), r.owners[id].Path()))
		}
		if o.Problem != nil {
			out = append(out, *o.Problem)
		}
	}
	return out
}

// shared returns the file that counts for each object with several definitions, after a change that may be nil.
func (r registry) shared(next definitions) map[string]string {
	out := map[string]string{}
	for id := range r.rivals {
		out[id] = r.owners[id].Path()
	}
	for id, list := range next {
		delete(out, id)
		if len(list) > 1 {
			out[id] = list[0].Path()
		}
	}
	return out
}

// problemSet holds the problems of objects by id.
type problemSet struct {
	byID    map[string][]source.Problem
	changed bool // its owner resets this
}

func (s *problemSet) set(id string, problems []source.Problem) {
	if slices.Equal(s.byID[id], problems) {
		return
	}
	if s.byID == nil {
		s.byID = map[string][]source.Problem{}
	}
	s.byID[id] = problems
	s.changed = true
	if len(problems) == 0 {
		delete(s.byID, id)
	}
}

func (s *problemSet) list() []source.Problem {
	return slices.Concat(slices.Collect(maps.Values(s.byID))...)
}

// multimap is an index whose lists are short. A list may have a value twice.
type multimap[K, V comparable] map[K][]V

// update adds a value, or removes it once.
func (m multimap[K, V]) update(key K, value V, add bool) {
	list := m[key]
	if add {
		list = append(list, value)
	} else if i := slices.Index(list, value); i >= 0 {
		list = slices.Delete(list, i, i+1)
	}
	m[key] = list
	if len(list) == 0 {
		delete(m, key)
	}
}

// setOrDelete deletes the key for the zero value.
func setOrDelete[K, V comparable](m map[K]V, key K, value V) {
	var zero V
	m[key] = value
	if value == zero {
		delete(m, key)
	}
}

// setInner is setOrDelete for a map of maps, which keeps no empty one.
func setInner[A, B, V comparable](m map[A]map[B]V, outer A, inner B, value V) {
	if m[outer] == nil {
		m[outer] = map[B]V{}
	}
	setOrDelete(m[outer], inner, value)
	if len(m[outer]) == 0 {
		delete(m, outer)
	}
}
