package ipcache

import (
	"cmp"
	"encoding/binary"
	"math/bits"
	"net/netip"
	"slices"
)

// trie maps prefixes to values: a binary trie with compressed paths, one root
// per family. The zero value is empty. Prefixes must be canonical.
type trie[V any] struct {
	roots [2]*node[V]
	size  int
}

// node holds its prefix as key, length and family, in half the room of a netip.Prefix. The
// trie does not branch in the last byte of an address: the node of a /24 or /120 has the rows
// of all prefixes inside. So the pods of a node of the cluster cost a row each, and no nodes.
type node[V any] struct {
	key    key
	length uint8
	is4    bool
	rows   []row[V] // in order of address, wide before narrow; none: the node is only a fork
	child  [2]*node[V]
}

// row is a prefix with its value. Its node has the address without the last byte.
type row[V any] struct {
	last, length uint8
	value        V
}

// depth returns the length of the node that has the row of a prefix.
func depth(p netip.Prefix) int { return min(p.Bits(), p.Addr().BitLen()-8) }

func lastByte(p netip.Prefix) uint8 { return p.Addr().As16()[15] }

// newNode returns a fork for the first bits of an address.
func newNode[V any](a netip.Addr, bits int) *node[V] {
	return &node[V]{key: keyOf(netip.PrefixFrom(a, bits).Masked().Addr()), length: uint8(bits), is4: a.Is4()}
}

func (n *node[V]) bits() int { return int(n.length) }

func (n *node[V]) prefix(r row[V]) netip.Prefix {
	var b [16]byte
	binary.BigEndian.PutUint64(b[:8], n.key.hi)
	binary.BigEndian.PutUint64(b[8:], n.key.lo|uint64(r.last))
	if n.is4 {
		return netip.PrefixFrom(netip.AddrFrom4([4]byte{b[0], b[1], b[2], r.last}), int(r.length))
	}
	return netip.PrefixFrom(netip.AddrFrom16(b), int(r.length))
}

// find returns the index of the row of a prefix, or where it belongs. n may be nil, or the node
// of another prefix; then the prefix is not found.
func (n *node[V]) find(p netip.Prefix) (int, bool) {
	if n == nil || n.bits() != depth(p) || n.key.common(keyOf(p.Addr())) < n.bits() {
		return 0, false
	}
	return slices.BinarySearchFunc(n.rows, int(lastByte(p))<<8|p.Bits(), func(r row[V], want int) int {
		return cmp.Compare(int(r.last)<<8|int(r.length), want)
	})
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
	k, bits := keyOf(p.Addr()), depth(p)
	at := &t.roots[family(p)]
	for {
		if *at == nil {
			*at = newNode[V](p.Addr(), bits)
		}
		n := *at
		c := min(k.common(n.key), bits, n.bits())
		switch {
		case c == n.bits() && c == bits:
			i, found := n.find(p)
			if !found {
				n.rows = slices.Insert(n.rows, i, row[V]{last: lastByte(p), length: uint8(p.Bits())})
				t.size++
			}
			n.rows[i].value = v
			return
		case c == n.bits():
			at = &n.child[k.bit(c)]
		default: // the next turn finds the fork, which may be the node of p
			*at = newNode[V](p.Addr(), c)
			(*at).child[n.key.bit(c)] = n
		}
	}
}

// descend returns the link to the first node on the way to p that is as deep as p, or to nil,
// and the link before it. The node need not be inside p.
func (t *trie[V]) descend(p netip.Prefix) (at, above **node[V]) {
	k, bits := keyOf(p.Addr()), depth(p)
	for at = &t.roots[family(p)]; *at != nil && (*at).bits() < bits; {
		at, above = &(*at).child[k.bit((*at).bits())], at
	}
	return at, above
}

// remove deletes a prefix, if it is there.
func (t *trie[V]) remove(p netip.Prefix) {
	at, above := t.descend(p)
	i, found := (*at).find(p)
	if !found {
		return
	}
	(*at).rows = slices.Delete((*at).rows, i, i+1)
	t.size--
	prune(at)
	if above != nil {
		prune(above)
	}
}

// prune replaces a node without rows and with at most one child by that child.
func prune[V any](at **node[V]) {
	n := *at
	if len(n.rows) > 0 || n.child[0] != nil && n.child[1] != nil {
		return
	}
	*at = n.child[0]
	if *at == nil {
		*at = n.child[1]
	}
}

// get returns the value of exactly this prefix.
func (t *trie[V]) get(p netip.Prefix) (v V, ok bool) {
	at, _ := t.descend(p)
	i, ok := (*at).find(p)
	if !ok {
		return v, false
	}
	return (*at).rows[i].value, true
}

// longest returns the longest prefix that contains p, itself included.
func (t *trie[V]) longest(p netip.Prefix) (q netip.Prefix, v V, ok bool) {
	return t.longestIf(p, func(netip.Prefix, V) bool { return true })
}

// longestIf returns the longest prefix that contains p, itself included, and for which ok
// returns true.
func (t *trie[V]) longestIf(p netip.Prefix, ok func(netip.Prefix, V) bool) (q netip.Prefix, v V, found bool) {
	k, bits, last, size := keyOf(p.Addr()), depth(p), lastByte(p), uint8(p.Addr().BitLen())
	for n := t.roots[family(p)]; n != nil && n.bits() <= bits && k.common(n.key) >= n.bits(); n = n.child[k.bit(n.bits())] {
		for _, r := range n.rows {
			if (r.last^last)>>(size-r.length) == 0 && int(r.length) <= p.Bits() && ok(n.prefix(r), r.value) {
				q, v, found = n.prefix(r), r.value, true
			}
		}
	}
	return q, v, found
}

// under calls f for every prefix inside p, itself included, in order of address.
func (t *trie[V]) under(p netip.Prefix, f func(netip.Prefix, V)) {
	at, _ := t.descend(p)
	switch n := *at; {
	case n == nil || n.key.common(keyOf(p.Addr())) < depth(p):
	case depth(p) == p.Bits():
		n.walk(f)
	default:
		for i, _ := n.find(p); i < len(n.rows) && p.Contains(n.prefix(n.rows[i]).Addr()); i++ {
			f(n.prefix(n.rows[i]), n.rows[i].value)
		}
	}
}

func (n *node[V]) walk(f func(netip.Prefix, V)) {
	for _, r := range n.rows {
		f(n.prefix(r), r.value)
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
