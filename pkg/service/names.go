package service

import (
	"slices"

	"github.com/weirnet/weir/pkg/types"
	"github.com/weirnet/weir/pkg/workload"
)

// nameIndex holds the names of the Services that have a frontend or backend, once for each use.
// Each backend of the cluster is here, and most have one use, so that one needs no list.
type nameIndex struct {
	first   map[nameKey]*string
	further map[nameKey][]*string
}

// nameKey is a workload.Frontend in half the room.
type nameKey struct {
	addr  [16]byte
	port  uint16
	proto types.Proto
	is4   bool
}

func nameKeyOf(at workload.Frontend) nameKey {
	a := at.Addr.Addr()
	return nameKey{addr: a.As16(), port: at.Addr.Port(), proto: at.Proto, is4: a.Is4()}
}

func newNameIndex() nameIndex {
	return nameIndex{first: map[nameKey]*string{}, further: map[nameKey][]*string{}}
}

func (x nameIndex) add(at workload.Frontend, name *string) {
	key := nameKeyOf(at)
	if x.first[key] == nil {
		x.first[key] = name
	} else {
		x.further[key] = append(x.further[key], name)
	}
}

// remove undoes one call of add with an equal name.
func (x nameIndex) remove(at workload.Frontend, name *string) {
	key := nameKeyOf(at)
	further := x.further[key]
	if len(further) == 0 {
		delete(x.first, key)
		return
	}

	i := slices.IndexFunc(further, func(other *string) bool { return *other == *name })
	if i < 0 { // it is the first one, whose place another takes
		i = 0
		x.first[key] = further[0]
	}
	x.further[key] = slices.Delete(further, i, i+1)
	if len(further) == 1 {
		delete(x.further, key)
	}
}

// only returns the name at an address; empty if there is none, or if there are different ones.
func (x nameIndex) only(at workload.Frontend) string {
	key := nameKeyOf(at)
	name := x.first[key]
	if name == nil || slices.ContainsFunc(x.further[key], func(other *string) bool { return *other != *name }) {
		return ""
	}
	return *name
}
