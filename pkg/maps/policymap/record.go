package policymap

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"hash/maphash"
	"math/bits"
	"slices"
	"sync"
)

const (
	anyProtocolBits = 40 // identity and direction count
	anyPortBits     = 48 // and the protocol
	exactPortBits   = 64 // and the whole port
)

// Key is one line of a policy map in host byte order.
type Key struct {
	Identity  uint32 // 0: any peer
	Direction uint8  // 0 ingress, 1 egress
	Stage     uint8  // 0: asked first; others by lines that pass, up to 127
	Protocol  uint8  // 0: every protocol, then Port and PortBits are 0
	Port      uint16 // the low 16-PortBits bits are 0
	PortBits  uint8  // leading bits of Port that count, 0 to 16
}

// Entry is what a line says.
type Entry struct {
	Order  uint64 // the bigger one decides between planes
	Rule   uint32
	L7     uint16 // the L7 set of a line that allows through the proxy; 0: direct
	Deny   bool
	Pass   uint8  // not 0: the stage that decides instead; Deny is set too, for programs that know no stages
	Judged uint64 // packets that the line decided or passed on; read only
}

// Line is a line of a policy map.
type Line struct {
	Key   Key
	Entry Entry
}

// key is struct policy_key.
type key struct {
	PrefixLen           uint32
	Identity            uint32
	Direction, Protocol uint8
	Port                [2]byte // big endian
}

// entry is struct policy_entry.
type entry struct {
	Order      uint64
	Rule       uint32
	L7         [2]byte // big endian
	Deny, Pass uint8
	Judged     uint64 // no part of the contents
}

// says reports whether two entries mean the same.
func (e entry) says(o entry) bool {
	e.Judged, o.Judged = 0, 0
	return e == o
}

// record is a line as the kernel holds it.
type record struct {
	key   key
	entry entry
}

// plane is the part of a map in which the longest match decides.
type plane struct {
	identity  uint32
	direction uint8 // with the stage
}

func (r record) plane() plane { return plane{r.key.Identity, r.key.Direction} }

func (r record) redirects() bool { return r.entry.L7 != [2]byte{} }

// set makes a record of a line.
func (r *record) set(k *Key, e *Entry) error {
	*r = record{} // a literal with the fields would be made elsewhere and then copied
	r.key.Identity, r.key.Direction, r.key.Protocol = k.Identity, k.Direction|k.Stage<<1, k.Protocol
	r.entry.Order, r.entry.Rule, r.entry.Pass = e.Order, e.Rule, e.Pass
	binary.BigEndian.PutUint16(r.key.Port[:], k.Port)
	binary.BigEndian.PutUint16(r.entry.L7[:], e.L7)
	if e.Deny || e.L7 != 0 { // programs that cannot redirect must not take it for a plain allow
		r.entry.Deny = 1
	}
	switch {
	case k.Stage > 127, e.Pass != 0 && (e.Pass <= k.Stage || !e.Deny):
		return fmt.Errorf("policy line %+v: %+v is malformed; a line that passes must also have Deny set and name a later stage, 127 at most", *k, *e)
	case e.Deny && e.L7 != 0:
		return fmt.Errorf("policy line %+v: %+v is malformed; a line that denies has no L7 set", *k, *e)
	case k.PortBits > 16, k.Direction > 1, bits.TrailingZeros16(k.Port) < 16-int(k.PortBits):
		return fmt.Errorf("policy key %+v is malformed; a port has at most 16 significant bits, followed by zeros", *k)
	case k.Protocol == 0 && k.PortBits > 0:
		return fmt.Errorf("policy key %+v has a port without a protocol; add the protocol", *k)
	}
	r.key.PrefixLen = k.length()
	return nil
}

// length returns the prefix length of the key in the kernel.
func (k *Key) length() uint32 {
	if k.Protocol == 0 {
		return anyProtocolBits
	}
	return anyPortBits + uint32(k.PortBits)
}

// packed returns the same number as packed of the key in the kernel.
func (k *Key) packed() uint64 {
	return uint64(k.Identity)<<32 | uint64(k.Direction|k.Stage<<1)<<24 | uint64(k.Protocol)<<16 | uint64(k.Port)
}

func (r record) decode() (Key, Entry) {
	k := Key{
		Identity: r.key.Identity, Direction: r.key.Direction & 1, Stage: r.key.Direction >> 1, Protocol: r.key.Protocol,
		Port: binary.BigEndian.Uint16(r.key.Port[:]), PortBits: r.key.portBits(),
	}
	return k, Entry{
		Order: r.entry.Order, Rule: r.entry.Rule,
		L7: binary.BigEndian.Uint16(r.entry.L7[:]), Deny: r.entry.Deny != 0 && !r.redirects(), Pass: r.entry.Pass, Judged: r.entry.Judged,
	}
}

func (k *key) portBits() uint8 {
	return uint8(min(max(k.PrefixLen, anyPortBits), exactPortBits) - anyPortBits)
}

// packed is all of a key but its length, as a number.
func (k *key) packed() uint64 {
	return uint64(k.Identity)<<32 | uint64(k.Direction)<<24 | uint64(k.Protocol)<<16 | uint64(binary.BigEndian.Uint16(k.Port[:]))
}

func (k *key) compare(o *key) int {
	if c := cmp.Compare(k.packed(), o.packed()); c != 0 {
		return c
	}
	return cmp.Compare(k.PrefixLen, o.PrefixLen)
}

// compareKeys orders records for merging and hashing.
func compareKeys(a, b record) int { return a.key.compare(&b.key) }

// place is a record's key as a number and where the record is.
type place struct {
	packed uint64
	at     uint32
	length uint8
}

// sorted returns the records in the order of compareKeys.
func sorted(records []record) []record {
	out := make([]record, len(records))
	inOrder(len(records), func(i int) (uint64, uint8) {
		return records[i].key.packed(), uint8(records[i].key.PrefixLen)
	}, func(i, at int) { out[i] = records[at] })
	return out
}

// room holds the work space of inOrder, two lists of places, so that a change of a large
// policy does not have to allocate it.
var room = sync.Pool{New: func() any { return new([2][]place) }}

// inOrder sorts n records in the order of compareKeys. For each place i it calls put with i
// and the index of the record that belongs there. It is a radix sort, from the lowest byte of
// the keys up. For a large policy this takes a fraction of the time of a sort by comparison,
// because it skips the bytes that are equal in all keys, and most are.
func inOrder(n int, key func(at int) (packed uint64, length uint8), put func(i, at int)) {
	work := room.Get().(*[2][]place)
	defer room.Put(work)
	for i := range work {
		work[i] = slices.Grow(work[i][:0], n)[:n]
	}
	places, other := work[0], work[1]
	var differs uint64
	for i := range places {
		packed, length := key(i)
		places[i] = place{packed, uint32(i), length}
		differs |= packed ^ places[0].packed
	}
	for shift := 0; shift < 64; shift += 8 {
		if uint8(differs>>shift) != 0 {
			byDigit(places, other, shift)
			places, other = other, places
		}
	}
	for i := range places {
		for j := i; j > 0 && places[j].packed == places[j-1].packed && places[j].length < places[j-1].length; j-- {
			places[j], places[j-1] = places[j-1], places[j] // of at most 18 that differ in the length alone
		}
	}
	for i := range places {
		put(i, int(places[i].at))
	}
}

// byDigit puts from into to in the order of a byte; equal ones stay in order.
func byDigit(from, to []place, shift int) {
	var next [256]int // where the next one with the digit goes
	for i := range from {
		next[uint8(from[i].packed>>shift)]++
	}
	sum := 0
	for d, n := range next {
		next[d], sum = sum, sum+n
	}
	for i := range from {
		d := uint8(from[i].packed >> shift)
		to[next[d]] = from[i]
		next[d]++
	}
}

// encodeAll returns the records in the order of compareKeys.
func encodeAll(want []Line) ([]record, error) {
	all := make([]record, len(want))
	var err error
	inOrder(len(want), func(at int) (uint64, uint8) {
		k := &want[at].Key
		return k.packed(), uint8(k.length())
	}, func(i, at int) {
		if e := all[i].set(&want[at].Key, &want[at].Entry); e != nil && err == nil {
			err = e
		}
	})
	if err != nil {
		return nil, err
	}
	for i := 1; i < len(all); i++ {
		if all[i].key == all[i-1].key {
			k, _ := all[i].decode()
			return nil, fmt.Errorf("policy key %+v occurs twice; each key may have only one entry", k)
		}
	}
	return all, nil
}

// hashSeed makes the hashes of two agents differ; none is kept.
var hashSeed = maphash.MakeSeed()

// hashOf returns a hash of contents in any order. Equal contents have equal hashes; contents
// with equal hashes must still be compared. The hash is a sum over all records, so
// after a change only the changed records must be hashed (delta.hash).
func hashOf(records []record) (sum uint64) {
	var b [32]byte
	for i := range records {
		k, e := &records[i].key, &records[i].entry
		binary.NativeEndian.PutUint64(b[:], k.packed())
		binary.NativeEndian.PutUint64(b[8:], e.Order)
		binary.NativeEndian.PutUint64(b[16:], uint64(k.PrefixLen)<<32|uint64(e.Rule))
		binary.NativeEndian.PutUint64(b[24:], uint64(binary.BigEndian.Uint16(e.L7[:]))<<16|uint64(e.Deny)<<8|uint64(e.Pass))
		sum += maphash.Bytes(hashSeed, b[:])
	}
	return sum
}

// same reports whether contents in the order of compareKeys are equal.
func same(a, b []record) bool {
	return slices.EqualFunc(a, b, func(x, y record) bool { return x.key == y.key && x.entry.says(y.entry) })
}

// delta is what turns one contents into another.
type delta struct {
	adds, deletes []record
	changes       int // keys that both have with different entries
}

func (d delta) empty() bool { return d.changes+len(d.adds)+len(d.deletes) == 0 }

// hash returns the hash of the contents after the delta, from the hash before. It is right
// only if the delta changes no entry of an existing key.
func (d delta) hash(before uint64) uint64 { return before + hashOf(d.adds) - hashOf(d.deletes) }

// difference compares contents in the order of compareKeys.
func difference(old, want []record) delta {
	var d delta
	for len(old) > 0 && len(want) > 0 {
		switch c := old[0].key.compare(&want[0].key); {
		case c < 0:
			d.deletes, old = append(d.deletes, old[0]), old[1:]
		case c > 0:
			d.adds, want = append(d.adds, want[0]), want[1:]
		default:
			if !old[0].entry.says(want[0].entry) {
				d.changes++
			}
			old, want = old[1:], want[1:]
		}
	}
	d.deletes = append(d.deletes, old...)
	d.adds = append(d.adds, want...)
	return d
}

// fitsInPlace reports whether packets may be judged while the delta is being
// applied to a map that holds have records: see the rules of the package.
func (d delta) fitsInPlace(have int) bool {
	lines, left := len(d.adds)+len(d.deletes), have+len(d.adds)-len(d.deletes)
	if d.changes > 0 || have+len(d.adds) > MaxEntries || lines > maxDelta && (lines > left || !d.oneWay()) {
		return false
	}
	if slices.ContainsFunc(d.adds, record.redirects) || slices.ContainsFunc(d.deletes, record.redirects) {
		return false // a redirect both allows and restricts, so no order is safe
	}
	if len(d.deletes) == 0 {
		return true
	}
	grows := map[plane]bool{}
	for _, r := range d.adds {
		grows[r.plane()] = true
	}
	return !slices.ContainsFunc(d.deletes, func(r record) bool { return grows[r.plane()] })
}

// oneWay reports whether the delta only adds or only removes, and only lines that
// allow: no packet that both policies allow is denied on the way, however long it is.
func (d delta) oneWay() bool {
	denies := func(r record) bool { return r.entry.Deny != 0 }
	return (len(d.adds) == 0 || len(d.deletes) == 0) && !slices.ContainsFunc(d.adds, denies) && !slices.ContainsFunc(d.deletes, denies)
}

// sortForAdding puts later stages before the lines that pass to them, then denies
// first and, among equals, long prefixes first.
func sortForAdding(records []record) {
	slices.SortStableFunc(records, func(a, b record) int { return cmp.Compare(b.urgency(), a.urgency()) })
}

// sortForDeleting is the reverse of sortForAdding.
func sortForDeleting(records []record) {
	slices.SortStableFunc(records, func(a, b record) int { return cmp.Compare(a.urgency(), b.urgency()) })
}

// urgency is greater for a record that must be added earlier.
func (r *record) urgency() uint64 {
	return uint64(r.key.Direction>>1)<<40 | uint64(r.entry.Deny)<<32 | uint64(r.key.PrefixLen)
}

// split separates records for a batch.
func split(records []record) ([]key, []entry) {
	keys, entries := make([]key, len(records)), make([]entry, len(records))
	for i, r := range records {
		keys[i], entries[i] = r.key, r.entry
	}
	return keys, entries
}
