package policymap

import (
	"math/bits"
	"math/rand/v2"
	"slices"
)

// table holds the lines of a slot and finds them by key. With it, Update checks, encodes,
// sorts and hashes only the lines that have changed. It is no Go map, because Update looks up
// every line of a large policy, and the lookups are most of its work.
type table struct {
	lines []Line // valid ones, in any order, with Judged 0
	// index is a hash table with linear probing, less than half full. It holds places in
	// lines, from 1. Its length is a power of two.
	index []uint32
}

// tableSeed keeps the author of a policy from choosing keys with the same place.
var tableSeed = rand.Uint64()

// newTable makes a table of valid records with different keys.
func newTable(records []record) (t table) {
	t.apply(delta{adds: records})
	return t
}

// line returns the record without its counter.
func (r *record) line() Line {
	k, e := r.decode()
	e.Judged = 0
	return Line{k, e}
}

// home returns the place in the index at which the search for a key begins.
func (t *table) home(k *Key) uint64 {
	const golden = 0x9e3779b97f4a7c15 // spreads consecutive identities evenly (Fibonacci hashing)
	word := uint64(k.Identity) | uint64(k.Port)<<32 | uint64(k.Protocol)<<48 | uint64(k.Direction)<<56
	i, _ := bits.Mul64((word^tableSeed)*golden, uint64(len(t.index)))
	return i
}

// cell returns the cell of the index that has a key, or else the empty one in which it belongs.
func (t *table) cell(k *Key) *uint32 {
	for i := t.home(k); ; i = (i + 1) & uint64(len(t.index)-1) {
		if c := &t.index[i]; *c == 0 || t.lines[*c-1].Key.is(k) {
			return c
		}
	}
}

// is does the same as ==, for which the compiler calls a function.
func (k *Key) is(o *Key) bool {
	return k.Identity == o.Identity && k.Direction == o.Direction && k.Stage == o.Stage && k.Protocol == o.Protocol && k.Port == o.Port && k.PortBits == o.PortBits
}

// says reports whether two entries mean the same.
func (e *Entry) says(o *Entry) bool {
	return e.Order == o.Order && e.Rule == o.Rule && e.L7 == o.L7 && e.Deny == o.Deny && e.Pass == o.Pass
}

// equal reports whether the table has exactly these records, whose keys differ.
func (t *table) equal(records []record) bool {
	for i := range records {
		l := records[i].line()
		if at := *t.cell(&l.Key); at == 0 || t.lines[at-1] != l {
			return false
		}
	}
	return len(records) == len(t.lines)
}

// deltaTo returns the additions and removals that turn the table into want. ok is false if
// there are none that do: a key has another entry, or encodeAll refuses want.
func (t *table) deltaTo(want []Line) (d delta, ok bool) {
	stays := make([]bool, len(t.lines))
	fresh := make([]Line, 0, max(0, len(want)-len(t.lines)))
	for i := range want {
		switch at := *t.cell(&want[i].Key); {
		case at == 0:
			fresh = append(fresh, want[i])
		case stays[at-1] || !t.lines[at-1].Entry.says(&want[i].Entry):
			return d, false
		default:
			stays[at-1] = true
		}
	}
	gone := make([]Line, 0, len(t.lines)+len(fresh)-len(want))
	for i := 0; len(gone) < cap(gone); i++ {
		if !stays[i] {
			gone = append(gone, t.lines[i])
		}
	}
	var err error
	if d.adds, err = encodeAll(fresh); err == nil {
		d.deletes, err = encodeAll(gone)
	}
	return d, err == nil
}

// apply changes the table by a result of deltaTo.
func (t *table) apply(d delta) {
	if len(d.deletes) > 0 {
		for i := range d.deletes {
			k, _ := d.deletes[i].decode()
			t.lines[*t.cell(&k)-1].Entry.Judged = 1 // a mark for the next statement
		}
		t.lines = slices.DeleteFunc(t.lines, func(l Line) bool { return l.Entry.Judged != 0 })
	}
	indexed := len(t.lines)
	t.lines = slices.Grow(t.lines, len(d.adds))
	for i := range d.adds {
		t.lines = append(t.lines, d.adds[i].line())
	}
	if len(d.deletes) > 0 || 2*len(t.lines) >= len(t.index) {
		t.index, indexed = make([]uint32, 2<<bits.Len(uint(len(t.lines)))), 0
	}
	for i := indexed; i < len(t.lines); i++ {
		*t.cell(&t.lines[i].Key) = uint32(i) + 1
	}
}
