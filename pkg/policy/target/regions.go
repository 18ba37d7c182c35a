package target

import (
	"maps"
	"net/netip"
	"slices"
	"strings"

	"github.com/weirnet/weir/pkg/labels"
)

// World is the name of all addresses outside the cluster.
const World = "world"

// Region is a set of outside addresses that every policy treats alike: those of Prefix
// that are in no Except and belong to no pod or node.
type Region struct {
	Prefix netip.Prefix
	Except []netip.Prefix // the largest regions inside Prefix, sorted
	Addr   netip.Addr     // one of its addresses, which stands for all
}

// String prints "10.0.0.0/8 except 10.1.0.0/16, 10.2.0.0/16".
func (r Region) String() string { return strings.TrimSpace(r.Prefix.String() + " " + r.Exceptions()) }

// Holds reports whether an address is in Prefix and in no Except.
func (r Region) Holds(a netip.Addr) bool {
	return r.Prefix.Contains(a) && !slices.ContainsFunc(r.Except, func(p netip.Prefix) bool { return p.Contains(a) })
}

// Exceptions returns "except A, B", or nothing if the region is a whole prefix.
func (r Region) Exceptions() string {
	if len(r.Except) == 0 {
		return ""
	}
	texts := make([]string, len(r.Except))
	for i, p := range r.Except {
		texts[i] = p.String()
	}
	return "except " + strings.Join(texts, ", ")
}

// Everywhere returns the prefixes of all addresses: 0.0.0.0/0 and ::/0.
func Everywhere() []netip.Prefix {
	return []netip.Prefix{netip.PrefixFrom(netip.IPv4Unspecified(), 0), netip.PrefixFrom(netip.IPv6Unspecified(), 0)}
}

// Split splits prefixes, which must not overlap, by the blocks and excepts of policies.
// Every address of the prefixes for which inCluster is false is in exactly one region, and
// no region is empty. A region comes before the regions inside it.
func Split(within, blocks []netip.Prefix, inCluster func(netip.Addr) bool) []Region {
	var out []Region
	for _, root := range within {
		if root = labels.CanonicalPrefix(root); !root.IsValid() {
			continue
		}
		inside := map[netip.Prefix]bool{}
		for _, p := range blocks {
			if p.Bits() > root.Bits() && root.Contains(p.Addr()) {
				inside[p] = true
			}
		}
		s := splitter{inCluster: inCluster, rest: slices.SortedFunc(maps.Keys(inside), netip.Prefix.Compare)}
		s.split(root)
		out = append(out, s.regions...)
	}
	slices.SortFunc(out, func(a, b Region) int { return a.Prefix.Compare(b.Prefix) })
	return out
}

// splitter walks the tree of nested prefixes.
type splitter struct {
	inCluster func(netip.Addr) bool
	rest      []netip.Prefix // not visited yet; sorted by address, then by length
	regions   []Region
}

// split adds the regions of a prefix and returns the largest of them.
func (s *splitter) split(p netip.Prefix) []netip.Prefix {
	r := Region{Prefix: p}
	for len(s.rest) > 0 && p.Contains(s.rest[0].Addr()) {
		child := s.rest[0]
		s.rest = s.rest[1:]
		r.Except = append(r.Except, s.split(child)...)
	}
	// People see the address in explanations, so ordinary ones are tried first.
	for _, start := range []netip.Addr{example4, example6, p.Addr().Next(), p.Addr()} {
		if r.Addr = s.firstOutside(r, start); r.Addr.IsValid() {
			s.regions = append(s.regions, r)
			return []netip.Prefix{p}
		}
	}
	return r.Except
}

var (
	example4 = netip.MustParseAddr("198.51.100.1") // RFC 5737
	example6 = netip.MustParseAddr("2001:db8::1")  // RFC 3849
	mapped4  = netip.MustParsePrefix("::ffff:0:0/96")
)

// firstOutside returns the region's first address from a on, or the zero address.
func (s *splitter) firstOutside(r Region, a netip.Addr) netip.Addr {
	for except := r.Except; r.Prefix.Contains(a); {
		switch {
		case len(except) > 0 && !a.Less(except[0].Addr()):
			if except[0].Contains(a) {
				a = lastAddr(except[0]).Next()
			}
			except = except[1:]
		case a.Is4In6(): // another spelling of IPv4
			a = lastAddr(mapped4).Next()
		case s.inCluster(a):
			a = a.Next()
		default:
			return a
		}
	}
	return netip.Addr{}
}

func lastAddr(p netip.Prefix) netip.Addr {
	bytes := p.Addr().AsSlice()
	for bit := p.Bits(); bit < 8*len(bytes); bit++ {
		bytes[bit/8] |= 0x80 >> (bit % 8)
	}
	a, _ := netip.AddrFromSlice(bytes)
	return a
}
