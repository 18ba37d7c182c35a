package filesource

import (
	"maps"
	"slices"

	"github.com/weirnet/weir/pkg/source/ingest"
	"github.com/weirnet/weir/pkg/source/lastgood"
	"github.com/weirnet/weir/pkg/source/manifest"
)

// version is one text of a file from which objects are in force.
type version struct {
	lastgood.Version
	contents *manifest.Contents // of the objects in force; nil: the text cannot be read
	text     string             // text that must still be stored; empty: it is stored
	err      error              // why contents is nil
}

func newVersion(text string, c *manifest.Contents) version {
	v := version{contents: c, text: text}
	ingest.Describe(&v.Version, c.List())
	return v
}

// ids returns the objects of the version that are in force, as far as they are known if
// the text cannot be read.
func (v version) ids() []string {
	switch {
	case v.contents != nil:
		return v.contents.Order
	case v.Only != nil:
		return v.Only
	}
	var out []string
	for _, p := range slices.Concat(v.Policies, v.Gateways) {
		out = append(out, p.ID)
	}
	return out
}

// count returns how many objects of the version are in force.
func (v version) count() int {
	if v.Only != nil {
		return len(v.Only)
	}
	return v.Objects
}

// without returns the version without some objects; ok is false if none is left.
func (v version) without(gone map[string]bool) (out version, ok bool) {
	ids := filter(v.ids(), func(id string) bool { return !gone[id] })
	if len(ids) == 0 {
		return v, false
	}
	if len(ids) == v.count() {
		return v, true
	}
	kept := map[string]bool{}
	for _, id := range ids {
		kept[id] = true
	}
	if v.contents != nil {
		v.contents = v.contents.Only(kept)
	}
	v.Only = slices.Sorted(maps.Keys(kept))
	v.Policies = filter(v.Policies, func(p lastgood.Policy) bool { return kept[p.ID] })
	v.Gateways = filter(v.Gateways, func(p lastgood.Policy) bool { return kept[p.ID] })
	v.Namespaces = filter(v.Namespaces, func(name string) bool { return kept["Namespace/"+name] })
	return v, true
}

func filter[T any](list []T, keep func(T) bool) []T {
	return slices.DeleteFunc(slices.Clone(list), func(v T) bool { return !keep(v) })
}
