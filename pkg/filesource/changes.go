package filesource

import (
	"maps"
	"reflect"
	"slices"

	"github.com/weirnet/weir/pkg/source"
)

// Change lists the objects in force that one look at the folders changed, for one file.
type Change struct {
	File     string   // the file that holds or held the objects; empty: not known
	Put      []string // objects that are new or changed: "Pod shop/api"
	Gone     []string
	Start    bool   // the first look, at all files: everything is new to the agent
	Revision uint64 // the first policy revision with the change
}

// placed is an object with its file.
type placed struct {
	file   string
	object any
}

// objects returns the objects of a snapshot by their names for people, such as "Pod
// shop/api".
func (s *Snapshot) objects() map[string]placed {
	out := map[string]placed{}
	for _, ps := range s.Policies {
		if len(ps) > 0 {
			out[ps[0].Resource.String()] = placed{ps[0].Resource.File, ps}
		}
	}
	for key, p := range s.Pods {
		out["Pod "+key] = placed{s.Places[key].File, p}
	}
	for name, n := range s.Namespaces {
		out["Namespace "+name] = placed{"", n}
	}
	for name, n := range s.Nodes {
		out["Node "+name] = placed{"", n}
	}
	return out
}

// tellChanges reports the differences between two snapshots, one Change per file; those
// of the first look are one Change. The API itself reports the changes that come through
// it.
func (s *Source) tellChanges(old, new *Snapshot) {
	if s.cfg.Changed == nil {
		return
	}
	revision := s.cfg.Policies.Revision()
	if old.Pods == nil { // the snapshot before the first
		s.cfg.Changed(Change{Put: slices.Sorted(maps.Keys(new.objects())), Start: true, Revision: revision})
		return
	}
	for _, c := range changes(old, new) {
		if s.mirrors(c.File) && below(c.File, source.Kubernetes+"/Pod") {
			continue // every node would log every pod of the cluster
		}
		if c.File == "" || !s.isOwn(c.File) {
			c.Revision = revision
			s.cfg.Changed(c)
		}
	}
}

// changes lists the differences between two snapshots by file.
func changes(old, new *Snapshot) []Change {
	before, after := old.objects(), new.objects()
	byFile := map[string]Change{}
	for name, now := range after {
		if was, ok := before[name]; !ok || !reflect.DeepEqual(was, now) {
			c := byFile[now.file]
			c.Put = append(c.Put, name)
			byFile[now.file] = c
		}
	}
	for name, was := range before {
		if _, still := after[name]; !still {
			c := byFile[was.file]
			c.Gone = append(c.Gone, name)
			byFile[was.file] = c
		}
	}
	var out []Change
	for _, file := range slices.Sorted(maps.Keys(byFile)) {
		c := byFile[file]
		c.File = file
		slices.Sort(c.Put)
		slices.Sort(c.Gone)
		out = append(out, c)
	}
	return out
}
