package policymap

import (
	"cmp"
	"fmt"
	"math/bits"
	"math/rand/v2"
	"slices"
)

// sortAndCheck sorts lines by their keys. It refuses a malformed line, and a key that occurs
// twice.
func sortAndCheck(lines []Line, mem *scratch) error {
	for _, l := range lines {
		if err := l.check(); err != nil {
			return err
		}
	}
	sortByKey(lines, mem)
	for i := 1; i < len(lines); i++ {
		if lines[i].sameKey(lines[i-1]) {
			return fmt.Errorf("policy key %+v occurs twice; each key may have only one entry", lines[i].Key())
		}
	}
	return nil
}

// sortByKey is a radix sort, from the lowest byte of the keys up. For a large policy this takes
// a fraction of the time of a sort by comparison, because it skips the bytes that are equal in
// all keys, and most are.
func sortByKey(lines []Line, mem *scratch) {
	var differs uint64
	for _, l := range lines {
		differs |= l.key ^ lines[0].key
	}
	from, to := lines, resize(&mem.sorting, len(lines))
	for shift := 0; shift < 64; shift += 8 {
		if uint8(differs>>shift) != 0 {
			byDigit(from, to, shift)
			from, to = to, from
		}
	}
	copy(lines, from)
	for i := range lines {
		for j := i; j > 0 && lines[j].key == lines[j-1].key && lines[j].length() < lines[j-1].length(); j-- {
			lines[j], lines[j-1] = lines[j-1], lines[j] // of at most 17 that differ in the length alone
		}
	}
}

// byDigit puts from into to in the order of a byte; equal ones stay in order.
func byDigit(from, to []Line, shift int) {
	var next [256]int // where the next one with the digit goes
	for i := range from {
		next[uint8(from[i].key>>shift)]++
	}
	sum := 0
	for d, n := range next {
		next[d], sum = sum, sum+n
	}
	for i := range from {
		d := uint8(from[i].key >> shift)
		to[next[d]] = from[i]
		next[d]++
	}
}

// hashSeed makes the hashes of two agents differ; none is kept.
var hashSeed = [4]uint64{rand.Uint64(), rand.Uint64(), rand.Uint64(), rand.Uint64()}

// hashOf returns a hash of contents in any order. Equal contents have equal hashes; contents
// with equal hashes must still be compared. The hash is a sum over all lines, so
// after a change only the changed lines must be hashed (delta.hash).
func hashOf(lines []Line) (sum uint64) {
	for _, l := range lines {
		sum += mix(mix(l.key^hashSeed[0], l.order^hashSeed[1])^hashSeed[2], l.rest^hashSeed[3])
	}
	return sum
}

// mix is the step of wyhash. Package maphash takes ten times as long for a line.
func mix(a, b uint64) uint64 {
	high, low := bits.Mul64(a, b)
	return high ^ low
}

// delta turns one contents into another. It changes no entry of an existing key.
type delta struct {
	adds, deletes []Line
}

func (d delta) empty() bool { return len(d.adds)+len(d.deletes) == 0 }

// hash returns the hash of the contents after the delta, from the hash before.
func (d delta) hash(before uint64) uint64 { return before + hashOf(d.adds) - hashOf(d.deletes) }

func (d delta) contains(kind func(Line) bool) bool {
	return slices.ContainsFunc(d.adds, kind) || slices.ContainsFunc(d.deletes, kind)
}

// fitsInPlace reports whether packets may be judged while the delta is being
// applied to a map that holds have lines: see the rules of the package.
func (d delta) fitsInPlace(have int) bool {
	lines, left := len(d.adds)+len(d.deletes), have+len(d.adds)-len(d.deletes)
	if have+len(d.adds) > MaxEntries || lines > maxDelta && (lines > left || !d.oneWay()) {
		return false
	}
	if d.contains(Line.redirects) {
		return false // a redirect both allows and restricts, so no order is safe
	}
	if len(d.deletes) == 0 {
		return true
	}
	grows := map[uint64]bool{}
	for _, l := range d.adds {
		grows[l.plane()] = true
	}
	return !slices.ContainsFunc(d.deletes, func(l Line) bool { return grows[l.plane()] })
}

// oneWay reports whether the delta only adds or only removes, and only lines that
// allow: no packet that both policies allow is denied on the way, however long it is.
func (d delta) oneWay() bool {
	return (len(d.adds) == 0 || len(d.deletes) == 0) && !d.contains(Line.denies)
}

// sortForAdding puts later stages before the lines that pass to them, then denies
// first and, among equals, long prefixes first.
func sortForAdding(lines []Line) {
	for i := 1; i < len(lines); i++ {
		if lines[i].urgency() > lines[i-1].urgency() { // often all are equally urgent
			slices.SortStableFunc(lines, func(a, b Line) int { return cmp.Compare(b.urgency(), a.urgency()) })
			return
		}
	}
}

// sortForDeleting is the reverse of sortForAdding.
func sortForDeleting(lines []Line) {
	slices.SortStableFunc(lines, func(a, b Line) int { return cmp.Compare(a.urgency(), b.urgency()) })
}

func (l Line) urgency() uint64 { return urgency(uint8(l.key>>24)>>1, l.denies(), l.length()) }

// urgency is greater for a line that must be added earlier.
func urgency(stage uint8, denies bool, length uint32) uint64 {
	u := uint64(stage)<<40 | uint64(length)
	if denies {
		u |= 1 << 32
	}
	return u
}
