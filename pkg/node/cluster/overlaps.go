package cluster

import (
	"net/netip"
	"slices"

	"github.com/weirnet/weir/pkg/workload"
)

// listedAddresses are those of some rows, sorted. They spare a plan the comparison of each prefix with all nodes.
type listedAddresses []listedAddress

type listedAddress struct {
	addr netip.Addr
	row  int
}

func addressesOf(rows []*workload.Node) (all listedAddresses) {
	for i, row := range rows {
		for _, a := range row.Addresses {
			all = append(all, listedAddress{a, i})
		}
	}
	slices.SortFunc(all, func(a, b listedAddress) int { return a.addr.Compare(b.addr) })
	return all
}

// nodesIn returns the rows that have an address in a prefix, in their order.
func (all listedAddresses) nodesIn(p netip.Prefix, rows []*workload.Node) (nodes []*workload.Node) {
	var found []int
	i, _ := slices.BinarySearchFunc(all, p.Masked().Addr(), func(l listedAddress, a netip.Addr) int { return l.addr.Compare(a) })
	for ; i < len(all) && p.Contains(all[i].addr.WithZone("")); i++ {
		found = append(found, all[i].row)
	}

	slices.Sort(found)
	for _, row := range slices.Compact(found) {
		nodes = append(nodes, rows[row])
	}
	return nodes
}

// overlapping returns the paths whose prefixes share addresses with that of another.
func overlapping(all []*Path) map[*Path]bool {
	sorted := slices.Clone(all)
	slices.SortFunc(sorted, func(a, b *Path) int {
		if order := a.Prefix.Masked().Addr().Compare(b.Prefix.Masked().Addr()); order != 0 {
			return order
		}
		return a.Prefix.Bits() - b.Prefix.Bits()
	})

	// Two prefixes are nested or apart, so each one is followed by all that it contains.
	found := map[*Path]bool{}
	var outer *Path
	for _, p := range sorted {
		if outer != nil && outer.Prefix.Overlaps(p.Prefix) {
			found[outer], found[p] = true, true
		} else {
			outer = p
		}
	}
	return found
}
