package policymap

import (
	"encoding/binary"
	"fmt"
	"math/bits"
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

// Line is a line of a policy map without its counter. It is packed into three words, because
// Update compares every line of a policy. NewLine makes one; the zero Line is malformed.
type Line struct {
	key   uint64 // from the highest bit: Identity (32 bits), Stage (7), Direction (1), Protocol (8), Port (16)
	order uint64
	rest  uint64 // from the highest bit: Rule (32), L7 (16), Pass (8), Deny (1), PortBits+1 (7)
}

const (
	portBitsMask = 0x7f
	denyBit      = 0x80
	outOfRange   = 17 // as PortBits: a field of the key was too large for its bits
)

// NewLine makes a line. Acquire and Update refuse it if the key or the entry is malformed.
func NewLine(k Key, e Entry) Line {
	l := Line{
		key:   uint64(k.Identity)<<32 | uint64(k.Direction|k.Stage<<1)<<24 | uint64(k.Protocol)<<16 | uint64(k.Port),
		order: e.Order,
		rest:  uint64(e.Rule)<<32 | uint64(e.L7)<<16 | uint64(e.Pass)<<8,
	}
	if e.Deny {
		l.rest |= denyBit
	}
	if k.Direction > 1 || k.Stage > 127 || k.PortBits > 16 {
		k.PortBits = outOfRange
	}
	l.rest |= uint64(k.PortBits + 1)
	return l
}

// Key returns the key of the line.
func (l Line) Key() Key {
	side := uint8(l.key >> 24)
	return Key{
		Identity: uint32(l.key >> 32), Direction: side & 1, Stage: side >> 1,
		Protocol: uint8(l.key >> 16), Port: uint16(l.key), PortBits: uint8(l.rest&portBitsMask) - 1,
	}
}

// Entry returns the entry of the line; Judged is 0.
func (l Line) Entry() Entry {
	return Entry{Order: l.order, Rule: uint32(l.rest >> 32), L7: uint16(l.rest >> 16), Pass: uint8(l.rest >> 8), Deny: l.rest&denyBit != 0}
}

// check refuses a malformed line.
func (l Line) check() error {
	portBits, pass, deny := uint8(l.rest&portBitsMask)-1, uint8(l.rest>>8), l.rest&denyBit != 0 // faster than Key and Entry
	switch {
	case portBits > 16:
		return fmt.Errorf("a policy key for identity %d is malformed; its direction must be 0 or 1, its stage at most 127, its port bits at most 16", l.Key().Identity)
	case bits.TrailingZeros16(uint16(l.key)) < 16-int(portBits):
		return fmt.Errorf("policy key %+v is malformed; the significant bits of a port must be followed by zeros", l.Key())
	case uint8(l.key>>16) == 0 && portBits > 0:
		return fmt.Errorf("policy key %+v has a port without a protocol; add the protocol", l.Key())
	case pass != 0 && (pass <= uint8(l.key>>24)>>1 || !deny):
		return fmt.Errorf("policy line %+v: %+v is malformed; a line that passes must also have Deny set and name a later stage", l.Key(), l.Entry())
	case deny && l.redirects():
		return fmt.Errorf("policy line %+v: %+v is malformed; a line that denies has no L7 set", l.Key(), l.Entry())
	}
	return nil
}

func (l Line) sameKey(o Line) bool { return l.key == o.key && (l.rest^o.rest)&portBitsMask == 0 }

// plane names the part of a map in which the longest match decides: identity, stage and direction.
func (l Line) plane() uint64 { return l.key >> 24 }

func (l Line) redirects() bool { return uint16(l.rest>>16) != 0 }

// denies reports whether the kernel has the line as a deny. That includes a redirect: programs
// that cannot redirect must not take it for a plain allow.
func (l Line) denies() bool { return l.rest&denyBit != 0 || l.redirects() }

// length returns the prefix length of the key in the kernel.
func (l Line) length() uint32 {
	if uint8(l.key>>16) == 0 {
		return anyProtocolBits
	}
	return anyPortBits + uint32(l.rest&portBitsMask) - 1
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

// encode writes the line in the layout of the kernel.
func (l Line) encode(k *key, e *entry) {
	k.PrefixLen, k.Identity, k.Direction, k.Protocol = l.length(), uint32(l.key>>32), uint8(l.key>>24), uint8(l.key>>16)
	e.Order, e.Rule, e.Pass, e.Deny = l.order, uint32(l.rest>>32), uint8(l.rest>>8), 0
	binary.BigEndian.PutUint16(k.Port[:], uint16(l.key))
	binary.BigEndian.PutUint16(e.L7[:], uint16(l.rest>>16))
	if l.denies() {
		e.Deny = 1
	}
}

// split encodes lines for a batch. The result lies in mem.
func split(lines []Line, mem *scratch) ([]key, []entry) {
	keys, entries := resize(&mem.keys, len(lines)), resize(&mem.entries, len(lines))
	for i, l := range lines {
		l.encode(&keys[i], &entries[i])
	}
	return keys, entries
}

// decode reads a line of the kernel.
func decode(k key, e entry) (Key, Entry) {
	l7 := binary.BigEndian.Uint16(e.L7[:])
	portBits := uint8(min(max(k.PrefixLen, anyPortBits), exactPortBits) - anyPortBits)
	return Key{k.Identity, k.Direction & 1, k.Direction >> 1, k.Protocol, binary.BigEndian.Uint16(k.Port[:]), portBits},
		Entry{Order: e.Order, Rule: e.Rule, L7: l7, Deny: e.Deny != 0 && l7 == 0, Pass: e.Pass, Judged: e.Judged}
}

// matches compares the line with one of the kernel. Another program may have written that one,
// so decode may lose a part of it.
func (l Line) matches(k key, e entry) (sameKey, sameEntry bool) {
	var ownKey key
	own := entry{Judged: e.Judged}
	l.encode(&ownKey, &own)
	return ownKey == k, own == e
}
