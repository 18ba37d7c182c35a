package ipcache

import (
	"encoding/binary"
	"math/bits"
	"net/netip"
)

// trie maps prefixes to values: a binary trie with compressed paths, one root
// per family. The zero value is empty. Prefixes must be canonical.
type trie[V any] struct {
	roots [2]*node[V]
	size  int
}

// node holds its prefix as key, length and family, in half the room of a netip.Prefix.
type node[V any] struct {
	key    key
	length uint8
	is4    bool
	full   bool // holds a value, else only a fork
	value  V
	child  [2]*node[V]
}

// newNode returns a fork.
func newNode[V any](p netip.Prefix) *node[V] {
	return &node[V]{key: keyOf(p.Addr()), length: uint8(p.Bits()), is4: p.Addr().Is4()}
}

func (n *node[V]) bits() int { return int(n.length) }

func (n *node[V]) prefix() netip.Prefix {
	var b [16]byte
	binary.BigEndian.PutUint64(b[:8], n.key.hi)
	binary.BigEndian.PutUint64(b[8:], n.key.lo)
	if n.is4 {
		return netip.PrefixFrom(netip.AddrFrom4([4]byte(b[:4])), n.bits())
	}
	return netip.PrefixFrom(netip.AddrFrom16(b), n.bits())
}

// holds reports whether the node has a value for exactly this key and length. n may be nil.
func (n *node[V]) holds(k key, bits int) bool {
	return n != nil && n.full && n.key == k && n.bits() == bits
}

// key is the address left-aligned in 128 bits.
type key struct{ hi, lo uint64 }

func keyOf(a netip.Addr) key {
	if a.Is4() {
		b := a.As4()
		return key{hi: uint64(binary.BigEndian.Uint32(b[:])) << 32}
	}
	b := a.As16()
	return key{binary.BigEndian.Uint64(b[:8]), binary.BigEndian.Uint64(b[8:])}
}

func (k key) bit(i int) int {
	if i < 64 {
		return int(k.hi>>(63-i)) & 1
	}
	return int(k.lo>>(127-i)) & 1
}

// common counts the leading bits that two keys share.
func (k key) common(o key) int {
	if x := k.hi ^ o.hi; x != 0 {
		return bits.LeadingZeros64(x)
	}
	return 64 + bits.LeadingZeros64(k.lo^o.lo)
}

func family(p netip.Prefix) int {
	if p.Addr().Is4() {
		return 0
	}
	return 1
}

// put inserts or replaces.
func (t *trie[V]) put(p netip.Prefix, v V) {
	k := keyOf(p.Addr())
	at := &t.roots[family(p)]
	for {
		if *at == nil {
			*at = newNode[V](p)
		}
		n := *at
		c := min(k.common(n.key), p.Bits(), n.bits())
		switch {
		case c == n.bits() && c == p.Bits():
			if !n.full {
				t.size++
			}
			n.full, n.value = true, v
			return
		case c == n.bits():
			at = &n.child[k.bit(c)]
		default: // the next turn finds the fork, which may be the node of p
			*at = newNode[V](netip.PrefixFrom(p.Addr(), c).Masked())
			(*at).child[n.key.bit(c)] = n
		}
	}
}

// remove deletes a prefix, if it is there.
func (t *trie[V]) remove(p netip.Prefix) {
	k := keyOf(p.Addr())
	var path []**node[V]
	at := &t.roots[family(p)]
	for *at != nil && (*at).bits() < p.Bits() {
		path = append(path, at)
		at = &(*at).child[k.bit((*at).bits())]
	}
	if !(*at).holds(k, p.Bits()) {
		return
	}
	var none V
	(*at).full, (*at).value = false, none
	t.size--
	prune(at)
	if len(path) > 0 {
		prune(path[len(path)-1])
	}
}

// prune replaces a node without value and with at most one child by that child.
func prune[V any](at **node[V]) {
	n := *at
	if n.full || n.child[0] != nil && n.child[1] != nil {
		return
	}
	*at = n.child[0]
	if *at == nil {
		*at = n.child[1]
	}
}

// get returns the value of exactly this prefix.
func (t *trie[V]) get(p netip.Prefix) (v V, ok bool) {
	k, n := keyOf(p.Addr()), t.roots[family(p)]
	for n != nil && n.bits() < p.Bits() {
		n = n.child[k.bit(n.bits())]
	}
	if !n.holds(k, p.Bits()) {
		return v, false
	}
	return n.value, true
}

// longest returns the longest prefix that contains p, itself included.
func (t *trie[V]) longest(p netip.Prefix) (q netip.Prefix, v V, ok bool) {
	return t.longestIf(p, func(netip.Prefix, V) bool { return true })
}

// longestIf returns the longest prefix that contains p, itself included, and for which ok
// returns true.
func (t *trie[V]) longestIf(p netip.Prefix, ok func(netip.Prefix, V) bool) (q netip.Prefix, v V, found bool) {
	k := keyOf(p.Addr())
	for n := t.roots[family(p)]; n != nil && n.bits() <= p.Bits() && k.common(n.key) >= n.bits(); {
		if n.full && ok(n.prefix(), n.value) {
			q, v, found = n.prefix(), n.value, true
		}
		if n.bits() == p.Bits() {
			break
		}
		n = n.child[k.bit(n.bits())]
	}
	return q, v, found
}

// under calls f for every prefix inside p, itself included, in order of address.
func (t *trie[V]) under(p netip.Prefix, f func(netip.Prefix, V)) {
	k := keyOf(p.Addr())
	n := t.roots[family(p)]
	for n != nil && n.bits() < p.Bits() {
		n = n.child[k.bit(n.bits())]
	}
	if n != nil && k.common(n.key) >= p.Bits() {
		n.walk(f)
	}
}

func (n *node[V]) walk(f func(netip.Prefix, V)) {
	if n.full {
		f(n.prefix(), n.value)
	}
	for _, c := range n.child {
		if c != nil {
			c.walk(f)
		}
	}
}

// all calls f for every prefix, IPv4 first, in order of address.
func (t *trie[V]) all(f func(netip.Prefix, V)) {
	for _, n := range t.roots {
		if n != nil {
			n.walk(f)
		}
	}
}
