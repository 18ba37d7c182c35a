package policymap

import (
	"encoding/binary"
	"math/bits"
	"math/rand/v2"
)

// table holds the lines of a slot and finds them by key. With it, Update checks, encodes,
// sorts and hashes only the lines that have changed. It is no Go map, because Update looks up
// every line of a large policy, and the cache misses of these lookups are most of its work.
type table struct {
	cells []cell // a hash table with linear probing, at most 3/4 full
	count int    // of the lines
}

// cell is a valid line without its counter, in 24 bytes. An empty cell is zero.
type cell struct {
	key   uint64 // Key.packed
	order uint64
	rest  uint64 // from the lowest bit: PortBits+1 (7 bits), Deny (1), Pass (8), L7 (16), Rule (32)
}

const (
	portBitsMask = 0x7f
	denyBit      = 0x80
)

// tableSeed keeps the author of a policy from choosing keys with the same place.
var tableSeed = rand.Uint64()

// newTable makes a table of valid records with different keys.
func newTable(records []record) (t table) {
	t.apply(delta{adds: records})
	return t
}

// fitsCell reports whether a cell keeps all of a key.
func (k *Key) fitsCell() bool { return k.Direction <= 1 && k.Stage <= 127 && k.PortBits <= 16 }

func restOf(rule uint32, l7 uint16, pass uint8, deny bool, portBits uint8) uint64 {
	rest := uint64(rule)<<32 | uint64(l7)<<16 | uint64(pass)<<8 | uint64(portBits+1)
	if deny {
		rest |= denyBit
	}
	return rest
}

func (l *Line) cell() cell {
	e := &l.Entry
	return cell{l.Key.packed(), e.Order, restOf(e.Rule, e.L7, e.Pass, e.Deny, l.Key.PortBits)}
}

func (r *record) cell() cell {
	e := &r.entry
	l7 := binary.BigEndian.Uint16(e.L7[:])
	return cell{r.key.packed(), e.Order, restOf(e.Rule, l7, e.Pass, e.Deny != 0 && l7 == 0, r.key.portBits())}
}

func (c cell) empty() bool { return c.rest == 0 }

func (c cell) line() Line {
	side := uint8(c.key >> 24)
	return Line{
		Key{Identity: uint32(c.key >> 32), Direction: side & 1, Stage: side >> 1, Protocol: uint8(c.key >> 16), Port: uint16(c.key), PortBits: uint8(c.rest&portBitsMask) - 1},
		Entry{Order: c.order, Rule: uint32(c.rest >> 32), L7: uint16(c.rest >> 16), Pass: uint8(c.rest >> 8), Deny: c.rest&denyBit != 0},
	}
}

// find returns the place of the cell with the key of c, or else of the empty one in which c belongs.
func (t *table) find(c cell) int {
	const golden = 0x9e3779b97f4a7c15 // spreads consecutive identities evenly (Fibonacci hashing)
	home, _ := bits.Mul64((bits.RotateLeft64(c.key, 32)^tableSeed)*golden, uint64(len(t.cells)))
	for i := int(home); ; {
		if o := &t.cells[i]; o.key == c.key && (o.rest^c.rest)&portBitsMask == 0 || o.empty() {
			return i
		}
		if i++; i == len(t.cells) {
			i = 0
		}
	}
}

// lines returns the lines in any order.
func (t *table) lines() []Line {
	out := make([]Line, 0, t.count)
	for _, c := range t.cells {
		if !c.empty() {
			out = append(out, c.line())
		}
	}
	return out
}

// equal reports whether the table has exactly these records, whose keys differ.
func (t *table) equal(records []record) bool {
	for i := range records {
		if c := records[i].cell(); t.cells[t.find(c)] != c {
			return false
		}
	}
	return len(records) == t.count
}

// deltaTo returns the additions and removals that turn the table into want. ok is false if
// there are none that do: a key has another entry, or encodeAll refuses want.
func (t *table) deltaTo(want []Line) (d delta, ok bool) {
	unmet := make([]bool, len(t.cells))
	for i := range t.cells { // in this order, the cells come into the cache much faster than by the lookups
		unmet[i] = !t.cells[i].empty()
	}
	fresh := make([]Line, 0, max(0, len(want)-t.count))
	for i := range want {
		l := &want[i]
		c := l.cell()
		switch at := t.find(c); {
		case t.cells[at].empty():
			fresh = append(fresh, *l)
		case !unmet[at] || t.cells[at] != c || !l.Key.fitsCell():
			return d, false
		default:
			unmet[at] = false
		}
	}
	gone := make([]Line, 0, t.count+len(fresh)-len(want))
	for i := 0; len(gone) < cap(gone); i++ {
		if unmet[i] {
			gone = append(gone, t.cells[i].line())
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
	t.count += len(d.adds) - len(d.deletes)
	if len(d.deletes) > 0 || 4*t.count >= 3*len(t.cells) {
		gone := make([]bool, len(t.cells))
		for i := range d.deletes {
			gone[t.find(d.deletes[i].cell())] = true
		}
		old := t.cells
		t.cells = make([]cell, t.count*5/3+1)
		for i, c := range old {
			if !gone[i] && !c.empty() {
				t.cells[t.find(c)] = c
			}
		}
	}
	for i := range d.adds {
		c := d.adds[i].cell()
		t.cells[t.find(c)] = c
	}
}
