package policy

import (
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/policy/types"
)

// Pod is what the Index knows about the address of a local or remote pod: its identity
// and its named ports. Pods that use the host network are not in the Index: their address
// belongs to the node, which has no named ports. A name with number 0 is ignored.
type Pod struct {
	Identity   identity.NumericIdentity // who, not the prefix identity
	NamedPorts types.NamedPorts
	// Also is a second identity, while the pod changes from one to the other; 0: none.
	// The named ports count for both.
	Also identity.NumericIdentity
}

// Events is a batch of changes for Index.Apply. Removals are applied first, so that one
// batch may release a number or an address and use it again.
type Events struct {
	Added    identity.IdentityMap // for a known number, its labels are replaced
	Removed  identity.IdentityMap // only the numbers count; unknown numbers are ignored
	Pods     map[netip.Addr]Pod   // new or changed pods
	GonePods []netip.Addr
	// From Select on, the matches of the peers are kept up to date, until Unselect. A
	// peer that was selected twice must be unselected twice.
	Select, Unselect []types.Peer
}

// Delta holds the changes in the matches of one selector; both lists are sorted.
type Delta struct{ Added, Removed []identity.NumericIdentity }

// Changes lists the effects of an Apply on the users of the Index.
type Changes struct {
	Selectors  map[string]Delta         // by PeerKey, for the selectors of Select
	NamedPorts map[types.NamedPort]bool // port names whose numbers may have changed for some peer
	Prefixes   bool                     // the result of Prefixes may have changed
}

// Empty reports whether all map states stay the same.
func (c Changes) Empty() bool { return len(c.Selectors) == 0 && len(c.NamedPorts) == 0 }

// Index knows the numeric identities, which of them each selector matches, and
// the named ports of pods. It is immutable. Wildcard selectors are never
// enumerated.
//
// Named ports of a destination differ per pod, while the kernel asks by
// identity. Where all pods of an identity give a name the same number, the
// identity's entry is exact. If they differ, the address of each pod must get a prefix
// identity of its own (Prefixes requests it); the entries then use these prefix
// identities and are exact again. Until such a prefix identity exists, an allow is left
// out, and a deny covers every number that any of the pods gives to the name.
type Index struct {
	// tables is a *tables. If its type were visible, every package that uses an Index would
	// compile all the generic trees again, which more than doubles the time of a build.
	tables any
}

func tablesOf(x *Index) *tables { return x.tables.(*tables) }

// known is one identity.
type known struct {
	labels labels.LabelArray
	prefix netip.Prefix // of its cidr label; not valid without one
	world  bool         // carries a world label: an outside address
	shared bool         // stands for more prefixes than its own
}

// selection is the matches of one selector.
type selection struct {
	peer types.Peer
	ids  []identity.NumericIdentity // sorted
	uses int
}

// NewIndex returns an Index of these identities without pods and selectors.
func NewIndex(ids identity.IdentityMap) *Index {
	x, _ := (&Index{newTables()}).Apply(Events{Added: ids})
	return x
}

// Len is the number of identities.
func (x *Index) Len() int { return tablesOf(x).known.Len() }

// Labels returns the labels of an identity; false if it is not known.
func (x *Index) Labels(id identity.NumericIdentity) (labels.LabelArray, bool) {
	k := x.get(id)
	if k == nil {
		return nil, false
	}
	return k.labels, true
}

func (x *Index) get(id identity.NumericIdentity) *known {
	k, _ := tablesOf(x).known.Get(idKey(id))
	return k
}

// Matches returns the identities that a peer selects, sorted; not to be changed.
// all is true for a wildcard, whose identities are not enumerated.
func (x *Index) Matches(p types.Peer) (ids []identity.NumericIdentity, all bool) {
	if IsWildcard(p) {
		return nil, true
	}
	if s, ok := tablesOf(x).selections.Get([]byte(PeerKey(p))); ok {
		return s.ids, false
	}
	return x.found(p), false
}

// found returns the results of scan, sorted.
func (x *Index) found(p types.Peer) (ids []identity.NumericIdentity) {
	x.scan(p, func(id identity.NumericIdentity) { ids = append(ids, id) })
	slices.Sort(ids)
	return slices.Compact(ids)
}

// matches reports whether a peer selects the identity. The peer must not be a wildcard.
func (k *known) matches(p types.Peer) bool {
	if p.Labels != nil {
		whereOnly := k.prefix.IsValid() && !k.world
		return !whereOnly && p.Labels.Matches(k.who())
	}
	if p.CIDR == nil || !k.prefix.IsValid() || !(k.world || p.CIDR.MatchesInside()) || (k.shared && p.CIDR.Unshared) {
		return false
	}
	return blockContains(p.CIDR, k.prefix)
}

// who returns the labels that selectors see. Those of a prefix depend on the policies of the day.
func (k *known) who() labels.LabelArray {
	if !k.prefix.IsValid() {
		return k.labels
	}
	return slices.DeleteFunc(slices.Clone(k.labels), func(l labels.Label) bool { return l.Source == labels.SourceCIDR })
}

// blockContains reports whether a prefix is in the block and in no except. A prefix
// identity is never partly inside an except, because every except has its own prefix
// identity.
func blockContains(c *types.CIDRPeer, p netip.Prefix) bool {
	if !prefixContains(c.Prefix, p) {
		return false
	}
	for _, e := range c.Except {
		if prefixContains(e, p) {
			return false
		}
	}
	return true
}

func prefixContains(outer, inner netip.Prefix) bool {
	outer = labels.CanonicalPrefix(outer)
	return outer.IsValid() && outer.Bits() <= inner.Bits() && outer.Contains(inner.Addr())
}

// IsWildcard reports whether the peer is everybody: entity all, or a label
// selector that demands nothing.
func IsWildcard(p types.Peer) bool {
	return p.Entity == types.EntityAll || p.Labels != nil && p.Labels.IsEmpty()
}

// PeerKey returns a key for the selection of a peer: peers with equal keys select the
// same identities.
//
// A long list of excepts or values is replaced by its hash, because the tables of an Index
// silently cut a key after 65,535 bytes.
func PeerKey(p types.Peer) string {
	const longest = 1024

	key := fullPeerKey(p)
	if len(key) <= longest {
		return key
	}
	return fmt.Sprintf("#%x", sha256.Sum256([]byte(key)))
}

func fullPeerKey(p types.Peer) string {
	switch {
	case IsWildcard(p):
		return "*"
	case p.Labels != nil:
		return "l" + p.Labels.Key()
	case p.CIDR != nil:
		excepts := make([]string, len(p.CIDR.Except))
		for i, e := range p.CIDR.Except {
			excepts[i] = labels.CanonicalPrefix(e).String()
		}
		slices.Sort(excepts)
		key := "c" + labels.CanonicalPrefix(p.CIDR.Prefix).String()
		if p.CIDR.Pods {
			key = "p" + key[1:]
		}
		if p.CIDR.Unshared {
			key += "="
		}
		return strings.Join(append([]string{key}, slices.Compact(excepts)...), "!")
	}
	return "e" + p.Entity
}

// Identities returns a copy of all identities.
func (x *Index) Identities() identity.IdentityMap {
	out := make(identity.IdentityMap, x.Len())
	for key, k := range tablesOf(x).known.All {
		out[identity.NumericIdentity(binary.BigEndian.Uint32(key))] = k.labels
	}
	return out
}
