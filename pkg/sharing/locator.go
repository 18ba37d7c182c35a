package sharing

import (
	"iter"
	"net/netip"
	"slices"
)

// locator finds the remotes of a node or in a prefix. So a changed Node costs only its own pods, and
// those that have its addresses. The zero value is empty.
type locator struct {
	byNode  map[string][]*remote
	byBlock map[netip.Prefix][]*remote
}

// blockOf returns the 256 addresses around one.
func blockOf(a netip.Addr) netip.Prefix { return netip.PrefixFrom(a, a.BitLen()-8).Masked() }

// replace exchanges two versions of a remote; either may be nil.
func (l *locator) replace(old, now *remote) {
	if l.byNode == nil {
		l.byNode = map[string][]*remote{}
		l.byBlock = map[netip.Prefix][]*remote{}
	}

	if old != nil {
		unlist(l.byNode, old.node.Value(), old)
		for _, a := range old.addrs {
			unlist(l.byBlock, blockOf(a), old)
		}
	}
	if now != nil {
		l.byNode[now.node.Value()] = append(l.byNode[now.node.Value()], now)
		for _, a := range now.addrs {
			l.byBlock[blockOf(a)] = append(l.byBlock[blockOf(a)], now)
		}
	}
}

func unlist[K comparable](lists map[K][]*remote, key K, r *remote) {
	lists[key] = slices.DeleteFunc(lists[key], func(other *remote) bool { return other == r })
	if len(lists[key]) == 0 {
		delete(lists, key)
	}
}

// find returns the remotes of the nodes, and those in the blocks of the prefixes.
func (l *locator) find(nodes []string, prefixes []netip.Prefix) map[*remote]bool {
	found := map[*remote]bool{}
	add := func(list []*remote) {
		for _, r := range list {
			found[r] = true
		}
	}

	for _, node := range nodes {
		add(l.byNode[node])
	}
	for _, p := range prefixes {
		if block := blockOf(p.Addr()); p.Bits() >= block.Bits() {
			add(l.byBlock[block])
			continue
		}
		for block, list := range l.byBlock {
			if p.Overlaps(block) {
				add(list)
			}
		}
	}
	return found
}

// changesSince returns the nodes and the prefixes for whose pods allow or allowPeer may have another answer now.
func (p places) changesSince(before places) (nodes []string, prefixes []netip.Prefix) {
	prefixes = slices.Collect(changedKeys(before.owners, p.owners, isEqual))
	for a := range changedKeys(before.further, p.further, isEqual) {
		prefixes = append(prefixes, single(a))
	}

	nodes = slices.Collect(changedKeys(before.peers, p.peers, samePrefixes))
	for f := range changedKeys(before.bound, p.bound, isEqual) {
		nodes = append(nodes, f.node)
	}
	return nodes, prefixes
}

func isEqual[V comparable](a, b V) bool { return a == b }

// changedKeys returns the keys that only one map has, or whose values differ.
func changedKeys[K comparable, V any](before, now map[K]V, same func(a, b V) bool) iter.Seq[K] {
	return func(yield func(K) bool) {
		for key, is := range now {
			if was, ok := before[key]; (!ok || !same(was, is)) && !yield(key) {
				return
			}
		}
		for key := range before {
			if _, ok := now[key]; !ok && !yield(key) {
				return
			}
		}
	}
}
