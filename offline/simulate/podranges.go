package simulate

import (
	"cmp"
	"net/netip"
	"slices"

	"github.com/weirnet/weir/pkg/policy/target"
	"github.com/weirnet/weir/pkg/policy/types"
)

// PodRange is a prefix from which pods get their addresses.
type PodRange struct {
	Node   string // empty: any
	Prefix netip.Prefix
}

// rangeAllocator gives out the addresses of pod ranges.
type rangeAllocator struct {
	ranges []PodRange
	used   map[netip.Addr]bool
	next   map[netip.Prefix]netip.Addr
}

// replace returns a free address of the same family, if possible from the node's own range. It
// returns fallback if there is none.
func (r *rangeAllocator) replace(fallback netip.Addr, node string) netip.Addr {
	for _, own := range []bool{true, false} {
		for _, one := range r.ranges {
			if one.Prefix.Addr().Is4() != fallback.Is4() || own != (one.Node == node) {
				continue
			}
			a := free(cmp.Or(r.next[one.Prefix], one.Prefix.Addr().Next().Next()), r.used)
			if one.Prefix.Contains(a) {
				r.next[one.Prefix] = a
				r.used[a] = true
				return a
			}
		}
	}
	return fallback
}

// podSpace holds the blocks from which clusters usually take their pod ranges.
var podSpace = []netip.Prefix{
	netip.MustParsePrefix("10.0.0.0/8"), netip.MustParsePrefix("100.64.0.0/10"), netip.MustParsePrefix("172.16.0.0/12"),
	netip.MustParsePrefix("192.168.0.0/16"), netip.MustParsePrefix("fc00::/7"),
}

// AddressDependent returns a rule and its block that may or may not hold the real address of a
// pod whose address is made up. With from and to, it considers only the connections between these
// pods. The rule is nil if there is none.
func (s Sketch) AddressDependent(from, to string) (*types.Rule, netip.Prefix) {
	members := s.Members()
	for i, subjects := range members {
		for j, peers := range members {
			if r, block := subjects.addressDependent(peers, s.member(i), s.member(j), from, to); r != nil {
				return r, block
			}
		}
	}
	return nil, netip.Prefix{}
}

// addressDependent looks at the rules of one cluster, and at the pods of the same or another one.
func (s Sketch) addressDependent(peers Sketch, own, other member, from, to string) (*types.Rule, netip.Prefix) {
	s.Filter = s.IdentityFilter()
	madeUp := func(name string) bool {
		return slices.ContainsFunc(peers.Pods, func(p SketchedPod) bool {
			return len(p.Addrs) == 0 && (name == "" || target.InCluster(p.Key(), other.suffix) == name)
		})
	}
	peerMadeUp := map[types.Direction]bool{types.Ingress: madeUp(from), types.Egress: madeUp(to)}
	subjects := map[types.Direction]string{types.Ingress: to, types.Egress: from}

	for _, p := range s.Policies {
		for i := range p.Rules {
			r := &p.Rules[i]
			if !peerMadeUp[r.Direction] {
				continue
			}

			name := subjects[r.Direction]
			selected := func(pod SketchedPod) bool {
				return target.InCluster(pod.Key(), own.suffix) == name && p.Subject.Matches(s.Pod(pod).Labels)
			}
			if block := peers.dividingBlock(r); block.IsValid() && (name == "" || slices.ContainsFunc(s.Pods, selected)) {
				return r, block
			}
		}
	}
	return nil, netip.Prefix{}
}

func (s Sketch) dividingBlock(r *types.Rule) netip.Prefix {
	for _, peer := range r.Peers {
		if peer.CIDR != nil && peer.CIDR.Pods {
			blocks := append([]netip.Prefix{peer.CIDR.Prefix}, peer.CIDR.Except...)
			if i := slices.IndexFunc(blocks, s.divides); i >= 0 {
				return blocks[i]
			}
		}
	}
	return netip.Prefix{}
}

// divides reports whether a block holds some, but not all, of the addresses that pods may have.
func (s Sketch) divides(block netip.Prefix) bool {
	var ranges []netip.Prefix
	for _, r := range s.PodRanges {
		ranges = append(ranges, r.Prefix)
	}
	if len(ranges) == 0 {
		ranges = podSpace
		if block.IsSingleIP() && !pool4.Overlaps(block) && !pool6.Overlaps(block) {
			return false // a host
		}
	}

	return slices.ContainsFunc(ranges, block.Overlaps) && slices.ContainsFunc(ranges, func(r netip.Prefix) bool {
		return r.Addr().Is4() == block.Addr().Is4() && (block.Bits() > r.Bits() || !block.Overlaps(r))
	})
}
