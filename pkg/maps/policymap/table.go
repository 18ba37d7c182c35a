package policymap

import (
	"math/bits"
	"math/rand/v2"
	"runtime"
)

// table holds the lines of a slot and finds them by key. With it, Update checks, encodes,
// sorts and hashes only the lines that have changed. It is no Go map, because Update looks up
// every line of a large policy, and the cache misses of these lookups are most of its work.
type table struct {
	cells []Line // a hash table with linear probing, 1/2 to 3/4 full; an empty cell is zero
	count int    // of the lines
}

// tableSeed keeps the author of a policy from choosing keys with the same place.
var tableSeed = rand.Uint64()

// newTable makes a table of valid lines with different keys.
func newTable(lines []Line) (t table) {
	t.apply(delta{adds: lines})
	return t
}

func (l Line) empty() bool { return l.rest == 0 }

// find returns the place of the line with the key of l, or else of the empty cell in which l belongs.
func (t *table) find(l Line) int {
	const golden = 0x9e3779b97f4a7c15 // spreads consecutive identities evenly (Fibonacci hashing)
	home, _ := bits.Mul64((bits.RotateLeft64(l.key, 32)^tableSeed)*golden, uint64(len(t.cells)))
	for i := int(home); ; {
		if o := &t.cells[i]; o.key == l.key && (o.rest^l.rest)&portBitsMask == 0 || o.empty() { // a call of sameKey measured slower
			return i
		}
		if i++; i == len(t.cells) {
			i = 0
		}
	}
}

// equal reports whether the table has exactly these valid lines, whose keys differ.
func (t *table) equal(lines []Line) bool {
	for _, l := range lines {
		if t.cells[t.find(l)] != l {
			return false
		}
	}
	return len(lines) == t.count
}

// warm brings the cells into the cache, much faster than lookups would.
func (t *table) warm() {
	var sum uint64
	for i := 0; i < len(t.cells); i += 2 {
		sum += t.cells[i].rest
	}
	runtime.KeepAlive(sum)
}

// deltaTo returns the additions and removals that turn the table into want. ok is false if
// there are none that do: a key has another entry, or sortAndCheck refuses want. The additions
// lie in mem.
func (t *table) deltaTo(want []Line, mem *scratch) (d delta, ok bool) {
	t.warm()
	met, adds := resize(&mem.met, len(t.cells)), resize(&mem.adds, max(0, len(want)-t.count))[:0]
	clear(met)
	for _, l := range want {
		switch at := t.find(l); {
		case t.cells[at].empty():
			adds = append(adds, l)
		case t.cells[at] == l && !met[at]:
			met[at] = true
		default:
			return delta{}, false
		}
	}
	d = delta{adds, make([]Line, 0, t.count+len(adds)-len(want))}
	for i := 0; len(d.deletes) < cap(d.deletes); i++ {
		if !met[i] && !t.cells[i].empty() {
			d.deletes = append(d.deletes, t.cells[i])
		}
	}
	sortByKey(d.deletes, mem)
	return d, sortAndCheck(d.adds, mem) == nil
}

// apply changes the table by a result of deltaTo.
func (t *table) apply(d delta) {
	for _, l := range d.deletes {
		t.remove(l)
	}
	t.count += len(d.adds) - len(d.deletes)
	if 4*t.count >= 3*len(t.cells) || 2*t.count+1 < len(t.cells) {
		old := t.cells
		t.cells = make([]Line, t.count*5/3+1)
		for _, l := range old {
			if !l.empty() {
				t.cells[t.find(l)] = l
			}
		}
	}
	for _, l := range d.adds {
		t.cells[t.find(l)] = l
	}
}

// remove empties the cell of a line, and places the lines behind it anew, because the gap would
// end the search for them.
func (t *table) remove(l Line) {
	i := t.find(l)
	t.cells[i] = Line{}
	for {
		if i++; i == len(t.cells) {
			i = 0
		}
		behind := t.cells[i]
		if behind.empty() {
			return
		}
		t.cells[i] = Line{}
		t.cells[t.find(behind)] = behind
	}
}
