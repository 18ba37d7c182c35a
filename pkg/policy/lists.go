package policy

import (
	"cmp"
	"crypto/sha256"
	"iter"
	"net/netip"
	"slices"

	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/policy/types"
)

// longList is the number of blocks from which a rule is matched through its list, and that of other peers or of rules
// from which they get an index. Tests lower it.
var longList = 16

// everyPrefix selects all prefix identities. A subject with a long list follows these two peers,
// instead of one for each block.
var everyPrefix = blockPeers([]netip.Prefix{netip.MustParsePrefix("0.0.0.0/0"), netip.MustParsePrefix("::/0")}, true)

// list is the peers of one rule. It is made once, and all subjects use it. Immutable.
type list struct {
	key     [sha256.Size]byte // equal for lists that select the same outside prefixes in the same way
	blocks  []*types.CIDRPeer // canonical, in the order of comparePrefixes
	lengths []int             // of the blocks, each once
	others  []types.Peer      // the rule's remaining peers
	samples []types.Peer      // others, and one block of each sort that unidentified peers tell apart

	selectors   *labels.SelectorIndex // of others; nil if they are few
	hasWildcard bool                  // among others
}

// comparePrefixes sorts a canonical prefix directly before those inside it.
func comparePrefixes(a, b netip.Prefix) int {
	return cmp.Or(a.Addr().Compare(b.Addr()), cmp.Compare(a.Bits(), b.Bits()))
}

// newList returns nil if no peer is a block.
func newList(peers []types.Peer) *list {
	l := &list{}
	for _, p := range peers {
		if p.CIDR == nil {
			l.others = append(l.others, p)
			continue
		}

		block := p.CIDR
		if canonical := labels.CanonicalPrefix(block.Prefix); canonical != block.Prefix {
			block = new(*block)
			block.Prefix = canonical
		}
		if block.Prefix.IsValid() {
			l.blocks = append(l.blocks, block)
		}
	}
	if l.blocks == nil {
		return nil
	}

	slices.SortFunc(l.blocks, func(a, b *types.CIDRPeer) int { return comparePrefixes(a.Prefix, b.Prefix) })
	l.summarise()
	l.indexOthers()
	return l
}

// indexOthers derives selectors and hasWildcard.
func (l *list) indexOthers() {
	l.hasWildcard = slices.ContainsFunc(l.others, IsWildcard)
	if len(l.others) >= longList {
		l.selectors = labels.NewSelectorIndex(selectorsOf(l.others))
	}
}

// selectorsOf returns a selector for each peer. That of a block or an entity is empty, so an index always has it as a candidate.
func selectorsOf(peers []types.Peer) []labels.Selector {
	selectors := make([]labels.Selector, len(peers))
	for i, p := range peers {
		if p.Labels != nil {
			selectors[i] = *p.Labels
		}
	}
	return selectors
}

// summarise derives the other fields from the blocks.
func (l *list) summarise() {
	type sort struct{ is4, matchesPods, isWholeFamily bool }
	sampled := map[sort]bool{}
	l.samples = slices.Clone(l.others)

	var text []byte
	for _, b := range l.blocks {
		if !slices.Contains(l.lengths, b.Prefix.Bits()) {
			l.lengths = append(l.lengths, b.Prefix.Bits())
		}
		if s := (sort{b.Prefix.Addr().Is4(), b.Pods, b.Prefix.Bits() == 0 && len(b.Except) == 0}); !sampled[s] {
			sampled[s] = true
			l.samples = append(l.samples, types.Peer{CIDR: b})
		}

		separator := byte(' ')
		if b.Unshared {
			separator = '='
		}
		text = b.Prefix.AppendTo(append(text, separator))
		for _, e := range b.Except {
			text = e.AppendTo(append(text, '!'))
		}
	}
	l.key = sha256.Sum256(text)
}

// selects reports whether one of the blocks matches an identity.
func (l *list) selects(k *known) bool {
	for _, bits := range l.lengths {
		if bits > k.prefix.Bits() { // also if it has no prefix
			continue
		}

		around := netip.PrefixFrom(k.prefix.Addr(), bits).Masked()
		i, _ := slices.BinarySearchFunc(l.blocks, around, func(b *types.CIDRPeer, p netip.Prefix) int { return comparePrefixes(b.Prefix, p) })
		for ; i < len(l.blocks) && l.blocks[i].Prefix == around; i++ {
			if k.matches(types.Peer{CIDR: l.blocks[i]}) {
				return true
			}
		}
	}
	return false
}

// singlePeers returns the peers that are not matched through a list.
func (r *ResolvedRule) singlePeers() []types.Peer {
	if r.list != nil {
		return r.list.others
	}
	return r.Peers
}

// selectorIndex returns the index of singlePeers, or nil.
func (r *ResolvedRule) selectorIndex() *labels.SelectorIndex {
	if r.list == nil {
		return nil
	}
	return r.list.selectors
}

// peersThatMaySelect returns, in their order, the peers whose named ports may concern one of the two identities of a peer.
func (r *ResolvedRule) peersThatMaySelect(x *Index, id, prefixID identity.NumericIdentity) (peers []types.Peer) {
	index := r.selectorIndex()
	if index == nil {
		return peersOf(&r.Rule)
	}

	for _, i := range index.Candidates(x.labelsOfPeer(id, prefixID)) {
		peers = append(peers, r.list.others[i])
	}
	return peers
}

// samplePeers returns a few peers that cover the same unidentified peers as all of the rule.
func (r *ResolvedRule) samplePeers() []types.Peer {
	if r.list != nil {
		return r.list.samples
	}
	return r.Peers
}

// Lists has the long lists of some policies, each by the first peer of its rule. It must not be changed.
type Lists map[*types.Peer]*list

// LongLists returns the lists for a caller that matches many connections against a fixed set of policies.
func LongLists(policies []*types.Policy) Lists {
	lists := Lists{}
	for _, p := range policies {
		for i := range p.Rules {
			if peers := p.Rules[i].Peers; len(peers) >= longList && lists[&peers[0]] == nil {
				lists[&peers[0]] = listForMatching(peers)
			}
		}
	}
	return lists
}

// listForMatching leaves blocks among the other peers unless they are very many,
// because a map state tries every prefix identity on the blocks of a list.
func listForMatching(peers []types.Peer) *list {
	const manyBlocks = 256

	blocks := 0
	for _, p := range peers {
		if p.CIDR != nil && p.CIDR.Prefix.IsValid() {
			blocks++
		}
	}
	if blocks >= manyBlocks {
		return newList(peers)
	}

	l := &list{others: peers, samples: peers}
	l.indexOthers()
	return l
}

// WithLists returns the policy with its long rules matched through their lists. The verdicts stay the same.
func (sp *SelectorPolicy) WithLists(lists Lists) *SelectorPolicy {
	if len(lists) == 0 {
		return sp
	}

	out := *sp
	for _, d := range []*DirectionPolicy{&out.Ingress, &out.Egress} {
		d.Rules = slices.Clone(d.Rules)
		for i := range d.Rules {
			d.Rules[i].list = lists.of(&d.Rules[i])
		}
	}
	if sp.ofEngine != nil {
		out.ofEngine = sp.ofEngine.WithLists(lists)
	}
	return &out
}

// of returns the list through which a rule is matched, or nil.
func (lists Lists) of(r *ResolvedRule) *list {
	if len(r.Peers) == 0 {
		return nil
	}

	l := lists[&r.Peers[0]]
	if l.hasBlocks() && len(r.named) > 0 { // named ports are looked up for each block
		return nil
	}
	return l
}

func (l *list) hasBlocks() bool { return l != nil && l.blocks != nil }

// FollowedPeers is Peers, with everyPrefix in the place of each long list. The map state changes only if their matches do.
func (sp *SelectorPolicy) FollowedPeers() iter.Seq2[types.Peer, bool] {
	return sp.peersBy(func(r *ResolvedRule) []types.Peer {
		if r.list.hasBlocks() {
			return slices.Concat(r.list.others, everyPrefix)
		}
		return r.Peers
	})
}

// countedList is a list with the number of rules that have it.
type countedList struct {
	*list
	uses int
}

func (n *Names) countList(r *types.Rule, by int) {
	if len(r.Peers) == 0 {
		return
	}
	l := n.long[&r.Peers[0]].list
	if l == nil {
		l = newList(r.Peers)
	}
	if l == nil {
		return
	}

	n.listsChanged = countIn(n.lists, l.key, l, by) || n.listsChanged
	if len(l.blocks) >= longList {
		n.listsChanged = countIn(n.long, &r.Peers[0], l, by) || n.listsChanged
	}
}

// countIn reports whether the key has come or gone.
func countIn[K comparable](counted map[K]countedList, key K, l *list, by int) bool {
	before := counted[key].uses
	if before+by > 0 {
		counted[key] = countedList{l, before + by}
		return before == 0
	}
	delete(counted, key)
	return true
}

// TakeListChange reports whether the results of Lists or Leaders may have changed since the last call.
func (n *Names) TakeListChange() bool {
	changed := n.listsChanged
	n.listsChanged = false
	return changed
}

// Lists returns the long lists of the counted policies.
func (n *Names) Lists() Lists {
	out := make(Lists, len(n.long))
	for first, counted := range n.long {
		out[first] = counted.list
	}
	return out
}
