package cache

import (
	"hash/maphash"

	"github.com/weirnet/weir/pkg/labels"
)

// labelled is a value with a label set that never changes.
type labelled interface{ set() labels.LabelArray }

// bySet finds values by their label sets. It keeps a hash of each set, because the Key of a
// set takes almost as much memory as the set. The zero value is empty.
type bySet[V labelled] struct {
	hashed  map[uint64]V
	clashes map[string]V // by Key: the values whose hash another set had when they came
}

var setSeed = maphash.MakeSeed()

func hashOf(a labels.LabelArray) (sum uint64) {
	for _, l := range a {
		sum += maphash.Comparable(setSeed, l)
	}
	return sum
}

// get returns the value of a set, or the zero value.
func (m *bySet[V]) get(a labels.LabelArray) (none V) {
	if v, ok := m.hashed[hashOf(a)]; ok && v.set().Equal(a) {
		return v
	}
	if len(m.clashes) == 0 {
		return none
	}
	return m.clashes[a.Key()]
}

// add adds the value of a set that has none.
func (m *bySet[V]) add(v V) {
	if m.hashed == nil {
		m.hashed, m.clashes = map[uint64]V{}, map[string]V{}
	}
	hash := hashOf(v.set())
	if _, taken := m.hashed[hash]; taken {
		m.clashes[v.set().Key()] = v
	} else {
		m.hashed[hash] = v
	}
}

// remove removes the value of a set, if it has one.
func (m *bySet[V]) remove(a labels.LabelArray) {
	hash := hashOf(a)
	if v, ok := m.hashed[hash]; ok && v.set().Equal(a) {
		delete(m.hashed, hash)
	} else {
		delete(m.clashes, a.Key())
	}
}
