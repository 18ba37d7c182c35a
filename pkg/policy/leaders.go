package policy

import (
	"maps"
	"net/netip"
	"slices"
	"sort"

	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/policy/types"
)

// Leaders returns the leader of each prefix that shares its identity: the first of the prefixes that exactly the same
// rules select. An outside address gets the same verdicts by that prefix as by its own. Nothing is shared while the
// policies have fewer prefixes than from, or if that is 0.
func (n *Names) Leaders(from int) map[netip.Prefix]netip.Prefix {
	if from == 0 || len(n.prefixes) < from {
		return nil
	}

	p := newPartition(slices.SortedFunc(maps.Keys(n.prefixes), comparePrefixes))
	for _, l := range n.lists {
		p.split(l.blocks)
	}

	leaders := make(map[netip.Prefix]netip.Prefix, len(p.prefixes))
	first := map[int]netip.Prefix{}
	for i, prefix := range p.prefixes {
		if p.isUnshared[i] {
			continue
		}
		if leader, found := first[p.class[i]]; found {
			leaders[prefix], leaders[leader] = leader, leader
		} else {
			first[p.class[i]] = prefix
		}
	}
	return leaders
}

// partition divides sorted prefixes into classes.
type partition struct {
	prefixes   []netip.Prefix
	class      []int // of each prefix
	isUnshared []bool
	splitOff   []int // by class, the newest class that was split off it
}

// newPartition has a class for each family.
func newPartition(sorted []netip.Prefix) *partition {
	p := &partition{prefixes: sorted, class: make([]int, len(sorted)), isUnshared: make([]bool, len(sorted)), splitOff: make([]int, 2)}
	for i, prefix := range sorted {
		if prefix.Addr().Is6() {
			p.class[i] = 1
		}
	}
	return p
}

// split divides each class into the prefixes that the blocks of one rule select, and the rest.
func (p *partition) split(blocks []*types.CIDRPeer) {
	firstNew := len(p.splitOff)
	for _, b := range blocks {
		for _, selected := range p.rangesOf(b) {
			for i := selected.from; i < selected.to; i++ {
				p.isUnshared[i] = p.isUnshared[i] || b.Unshared

				old := p.class[i]
				if old >= firstNew { // another block of the rule has selected it
					continue
				}
				if p.splitOff[old] < firstNew {
					p.splitOff[old] = len(p.splitOff)
					p.splitOff = append(p.splitOff, 0)
				}
				p.class[i] = p.splitOff[old]
			}
		}
	}
}

// span is the positions from one up to, but without, another.
type span struct{ from, to int }

// rangesOf returns the positions of the prefixes that a block contains.
func (p *partition) rangesOf(b *types.CIDRPeer) (ranges []span) {
	var holes []span
	for _, e := range b.Except {
		holes = append(holes, p.inside(labels.CanonicalPrefix(e)))
	}
	slices.SortFunc(holes, func(a, b span) int { return a.from - b.from })

	rest := p.inside(b.Prefix)
	for _, hole := range holes {
		ranges = append(ranges, span{rest.from, min(hole.from, rest.to)})
		rest.from = max(rest.from, hole.to)
	}
	return append(ranges, rest)
}

func (p *partition) inside(outer netip.Prefix) span {
	from, _ := slices.BinarySearchFunc(p.prefixes, outer, comparePrefixes)
	count := sort.Search(len(p.prefixes)-from, func(i int) bool { return !outer.Contains(p.prefixes[from+i].Addr()) })
	return span{from, from + count}
}
