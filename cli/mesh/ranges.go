package mesh

import (
	"net/netip"
	"slices"
	"strings"

	"github.com/weirnet/weir/pkg/k8s/v1alpha1"
)

// lengths are those of a prefix in each family. The API does not tell the network of a node, so usual ones are assumed.
type lengths struct{ ipv4, ipv6 int }

var (
	site   = lengths{ipv4: 16, ipv6: 48} // as of a cloud's private network, in which an autoscaler adds nodes
	subnet = lengths{ipv4: 24, ipv6: 64}
)

// around returns the network of an address, or its widest part without the addresses to avoid.
func (l lengths) around(a netip.Addr, avoid []netip.Prefix) netip.Prefix {
	bits := l.ipv6
	if a.Is4() {
		bits = l.ipv4
	}

	network := netip.PrefixFrom(a, bits).Masked()
	for !network.IsSingleIP() && slices.ContainsFunc(avoid, network.Overlaps) {
		network = netip.PrefixFrom(a, network.Bits()+1).Masked()
	}
	return network
}

// prefixesIn reads a list with commas.
func prefixesIn(list string) []netip.Prefix { return v1alpha1.Prefixes(strings.Split(list, ",")) }

func listed(prefixes []netip.Prefix) string { return strings.Join(v1alpha1.Texts(prefixes), ", ") }

func single(a netip.Addr) netip.Prefix { return netip.PrefixFrom(a, a.BitLen()) }

func covers(ranges []netip.Prefix, a netip.Addr) bool {
	return slices.ContainsFunc(ranges, func(p netip.Prefix) bool { return p.Contains(a) })
}

// union returns the fewest prefixes with the same addresses, in order.
func union(lists ...[]netip.Prefix) (out []netip.Prefix) {
	all := slices.Concat(lists...)
	slices.SortFunc(all, netip.Prefix.Compare) // a prefix precedes those inside it

	for _, p := range all {
		if covers(out[max(0, len(out)-1):], p.Addr()) {
			continue
		}
		for len(out) > 0 && areHalves(out[len(out)-1], p) {
			p = parent(p)
			out = out[:len(out)-1]
		}
		out = append(out, p)
	}
	return out
}

func parent(p netip.Prefix) netip.Prefix { return netip.PrefixFrom(p.Addr(), p.Bits()-1).Masked() }

func areHalves(a, b netip.Prefix) bool { return a != b && a.Bits() > 0 && parent(a) == parent(b) }

// overlap returns the first pair that has a common address.
func overlap(these, those []netip.Prefix) (a, b netip.Prefix, found bool) {
	for _, a := range these {
		if i := slices.IndexFunc(those, a.Overlaps); i >= 0 {
			return a, those[i], true
		}
	}
	return a, b, false
}

// nodeRanges adds a range for each address that the known ones lack. An internal address stands for its network,
// so that new nodes need no new join.
func nodeRanges(known []netip.Prefix, internal, external []netip.Addr, network lengths, avoid []netip.Prefix) []netip.Prefix {
	var more []netip.Prefix
	for _, a := range internal {
		if !covers(known, a) {
			more = append(more, network.around(a, avoid))
		}
	}

	for _, a := range external {
		more = append(more, single(a))
	}
	return union(known, more)
}
