package policy

import (
	"bytes"
	"encoding/binary"
	"maps"
	"math/bits"
	"net/netip"
	"slices"
	"strings"

	"github.com/cilium/statedb/part"
	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/policy/types"
)

// tables holds the content of an Index, each table sorted by the bytes of its keys. They
// are persistent data structures: a copy costs nothing, and a change copies only the path
// to the changed element.
type tables struct {
	known      part.Tree[*known]                   // by number
	terms      part.Tree[run]                      // identities by their labels and prefixes, see changeTerms
	selections part.Tree[*selection]               // by PeerKey
	watchers   part.Tree[string]                   // PeerKeys by the terms that the peer requires, see anchors
	pods       part.Tree[*page]                    // by pageKey
	named      part.Tree[*page]                    // pages in which a pod has a port name, by name and pageKey
	peers      part.Tree[*portPeer]                // by number of the pods' identity
	hosts      part.Tree[identity.NumericIdentity] // prefix identities of single pod addresses, by address
}

func newTables() *tables {
	return &tables{part.New[*known](part.RootOnlyWatch), part.New[run](part.RootOnlyWatch),
		part.New[*selection](part.RootOnlyWatch), part.New[string](part.RootOnlyWatch), part.New[*page](part.RootOnlyWatch),
		part.New[*page](part.RootOnlyWatch), part.New[*portPeer](part.RootOnlyWatch), part.New[identity.NumericIdentity](part.RootOnlyWatch)}
}

func idKey(id identity.NumericIdentity) []byte {
	return binary.BigEndian.AppendUint32(make([]byte, 0, 4), uint32(id))
}

// addrKey sorts the addresses of a family as numbers.
func addrKey(a netip.Addr) []byte { return appendAddr(make([]byte, 0, maxAddrKey), a) }

const maxAddrKey = 1 + 16 // bytes

func appendAddr(key []byte, a netip.Addr) []byte {
	all := a.As16()
	return append(append(key, byte(a.BitLen())), all[16-a.BitLen()/8:]...)
}

// nameKey returns the common start of all keys of a port name in the table named. No
// other key has the same start. The result has room for an address.
func nameKey(n types.NamedPort) []byte {
	key := binary.BigEndian.AppendUint32(make([]byte, 0, 4+len(n.Name)+1+maxAddrKey), uint32(len(n.Name)))
	return append(append(key, n.Name...), byte(n.Proto))
}

// inBlock calls emit with every value whose key begins with start, followed by an address
// inside the prefix.
func inBlock[V any](t *part.Tree[V], start []byte, p netip.Prefix, emit func(V)) {
	if p = labels.CanonicalPrefix(p); !p.IsValid() {
		return
	}
	for key, v := range t.LowerBound(append(bytes.Clone(start), addrKey(p.Addr())...)).All {
		rest, ok := bytes.CutPrefix(key, start)
		if size := 1 + p.Addr().BitLen()/8; !ok || len(rest) < size || rest[0] != byte(p.Addr().BitLen()) {
			return
		} else if a, _ := netip.AddrFromSlice(rest[1:size]); !p.Contains(a) {
			return
		}
		emit(v)
	}
}

// First bytes of terms. A selector requires a label with a value, a label with any value,
// an address inside a block, or none of these.
const (
	termValue, termKey, termBlock, termNone = "=", "?", "/", "*"
)

func valueTerm(key, value string) []byte { return []byte(termValue + key + "\x00" + value + "\x00") }
func keyTerm(key string) []byte          { return []byte(termKey + key + "\x00") }

func blockTerm(p netip.Prefix) []byte {
	return slices.Concat([]byte(termBlock), addrKey(p.Addr()), []byte{byte(p.Bits())})
}

// run is a set of identities among runLength consecutive numbers. Numbers are given out in
// order, so a label that many identities have needs few runs.
type run struct {
	first identity.NumericIdentity // a multiple of runLength
	has   uint32                   // bit i stands for first+i
}

const runLength = 32

func (r run) each(emit func(identity.NumericIdentity)) {
	for rest := r.has; rest != 0; rest &= rest - 1 {
		emit(r.first + identity.NumericIdentity(bits.TrailingZeros32(rest)))
	}
}

// changeTerms adds identities to the table terms, or removes them. An identity is found by
// every label with its value, and by its prefix. The key of a run is such a term, followed by
// the first number of the run.
func changeTerms(terms *part.Txn[run], changed map[identity.NumericIdentity]*known, add bool) {
	change := func(term []byte, by run) {
		key := slices.Concat(term, idKey(by.first))
		old, _ := terms.Get(key)
		switch {
		case add:
			terms.Insert(key, run{by.first, old.has | by.has})
		case old.has&^by.has != 0:
			terms.Insert(key, run{by.first, old.has &^ by.has})
		default:
			terms.Delete(key)
		}
	}
	byLabel := map[labels.Label]uint32{} // of one run
	for ids := slices.Sorted(maps.Keys(changed)); len(ids) > 0; clear(byLabel) {
		first := ids[0] - ids[0]%runLength
		for ; len(ids) > 0 && ids[0]-first < runLength; ids = ids[1:] {
			k, bit := changed[ids[0]], uint32(1)<<(ids[0]-first)
			for _, l := range k.labels {
				byLabel[l] |= bit
			}
			if k.prefix.IsValid() {
				change(blockTerm(k.prefix), run{first, bit})
			}
		}
		for l, has := range byLabel {
			change(valueTerm(l.Key, l.Value), run{first, has})
		}
	}
}

// anchors returns a small set of terms, rare ones if possible. Every identity that the
// peer selects has at least one of them. Without any, the peer selects nobody.
func anchors(p types.Peer) [][]byte {
	switch {
	case p.CIDR != nil:
		if prefix := labels.CanonicalPrefix(p.CIDR.Prefix); prefix.IsValid() {
			return [][]byte{blockTerm(prefix)}
		}
		return nil
	case p.Labels == nil:
		return nil
	}
	const worst = 1 << 30
	best, cost := [][]byte{[]byte(termNone)}, worst
	for r := range p.Labels.All() {
		switch c := commonness(r.Key); {
		case r.Operator == labels.In && c+len(r.Values) < cost:
			best, cost = nil, c+len(r.Values)
			for _, v := range r.Values {
				best = append(best, valueTerm(r.Key, v))
			}
		case r.Operator == labels.Exists && 3*c+1000 < cost:
			best, cost = [][]byte{keyTerm(r.Key)}, 3*c+1000
		}
	}
	return best
}

// commonness estimates how many identities have the same value of a label.
func commonness(key string) int {
	switch {
	case key == labels.KeyCluster:
		return 10_000
	case key == labels.KeyPodNamespace, key == labels.KeyServiceAccount, strings.HasPrefix(key, labels.KeyNamespaceLabels):
		return 100
	}
	return 0
}

// scan finds the matches of a selector for which the index keeps none. It may find an
// identity several times.
func (x *Index) scan(p types.Peer, emit func(identity.NumericIdentity)) {
	test := func(id identity.NumericIdentity) {
		if x.get(id).matches(p) {
			emit(id)
		}
	}
	if lists := demanded(x, p); len(lists) > 1 {
		for _, id := range shortest(lists) {
			test(id)
		}
		return
	}
	for _, term := range anchors(p) {
		switch string(term[:1]) {
		case termBlock:
			inBlock(&tablesOf(x).terms, []byte(termBlock), p.CIDR.Prefix, func(r run) { r.each(test) })
		case termNone:
			for key := range tablesOf(x).known.All {
				test(identity.NumericIdentity(binary.BigEndian.Uint32(key)))
			}
		default:
			for _, r := range tablesOf(x).terms.Prefix(append([]byte(termValue), term[1:]...)).All {
				r.each(test)
			}
		}
	}
}

// demanded returns, for each label that a peer requires with a single value, the
// identities that have it.
func demanded(x *Index, p types.Peer) (out []part.Iterator[run]) {
	if p.Labels == nil {
		return nil
	}
	for r := range p.Labels.All() {
		if r.Operator == labels.In && len(r.Values) == 1 {
			out = append(out, tablesOf(x).terms.Prefix(valueTerm(r.Key, r.Values[0])))
		}
	}
	return out
}

// shortest returns the shortest of the lists. It reads all lists in parallel and stops at
// the end of the shortest, so that long lists cost no more than the short one. It cannot
// know the shortest list before, because different labels are rare in different clusters.
func shortest(lists []part.Iterator[run]) []identity.NumericIdentity {
	read, count := make([][]identity.NumericIdentity, len(lists)), make([]int, len(lists))
	for {
		i := slices.Index(count, slices.Min(count))
		_, r, more := lists[i].Next()
		if !more {
			return read[i]
		}
		r.each(func(id identity.NumericIdentity) { read[i] = append(read[i], id) })
		count[i] = len(read[i])
	}
}

// eachWatcher calls emit with the keys of all selectors in the index that may select the
// identity. Some of them do not select it, and a key may come several times.
func (x *Index) eachWatcher(k *known, emit func(string)) {
	at := func(term []byte) {
		for _, key := range tablesOf(x).watchers.Prefix(term).All {
			emit(key)
		}
	}
	for _, l := range k.labels {
		at(valueTerm(l.Key, l.Value))
		at(keyTerm(l.Key))
	}
	at([]byte(termNone))
	if !k.prefix.IsValid() {
		return
	}
	term := blockTerm(k.prefix) // becomes the term of each wider prefix in turn
	addr, length := term[len(termBlock)+1:], &term[len(term)-1]
	for at(term); *length > 0; at(term) {
		*length--
		addr[*length/8] &^= 0x80 >> (*length % 8)
	}
}
