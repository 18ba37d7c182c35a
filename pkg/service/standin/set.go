package standin

import (
	"cmp"
	"net/netip"
	"slices"

	"github.com/weirnet/weir/pkg/labels"
	policytypes "github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/workload"
)

// Frontend is an address and port that stands for a port of a Service.
type Frontend struct {
	workload.Frontend
	Service  string    // namespace/name
	Backends []Backend // without any, no rule is extended to it
}

// Backend is a destination as the policy of a client sees it.
type Backend struct {
	Addr       netip.AddrPort
	Labels     labels.LabelArray
	NamedPorts []workload.NamedPort
}

// Peer selects the address of the frontend, whether a node has it or not.
func (f *Frontend) Peer() policytypes.Peer {
	addr := f.Addr.Addr()
	return policytypes.Peer{CIDR: &policytypes.CIDRPeer{Prefix: netip.PrefixFrom(addr, addr.BitLen()), Pods: true, Unshared: true}}
}

// Set holds the frontends of a node. A nil Set is empty.
type Set struct{ sorted []*Frontend }

// NewSet takes ownership of the slice.
func NewSet(frontends []*Frontend) *Set {
	slices.SortFunc(frontends, func(a, b *Frontend) int { return compare(a, b.Frontend) })
	return &Set{frontends}
}

func compare(f *Frontend, at workload.Frontend) int {
	return cmp.Or(f.Addr.Compare(at.Addr), cmp.Compare(f.Proto, at.Proto))
}

// All returns the frontends in the order of their addresses.
func (s *Set) All() []*Frontend {
	if s == nil {
		return nil
	}
	return s.sorted
}

// At returns the frontend with an address and port, or nil.
func (s *Set) At(at workload.Frontend) *Frontend {
	i, found := slices.BinarySearchFunc(s.All(), at, compare)
	if !found {
		return nil
	}
	return s.sorted[i]
}

// Without returns the frontends that the other set does not share. It compares pointers.
func (s *Set) Without(other *Set) (out []*Frontend) {
	for _, f := range s.All() {
		if other.At(f.Frontend) != f {
			out = append(out, f)
		}
	}
	return out
}
