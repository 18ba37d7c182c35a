package lbmap

import (
	"net/netip"
	"slices"

	"go4.org/netipx"

	"github.com/weirnet/weir/pkg/types"
	"github.com/weirnet/weir/pkg/workload"
)

// The flags LISTED_* of bpf/lib/runs.h, which lie above the seconds of an affinity.
const (
	affinitySeconds = 1<<20 - 1
	listedNodePort  = 1 << 20
	listedRanges    = 0x20 << 24
	listedExposed   = 0x40 << 24

	// Guarded marks the affinity of an exposed frontend that has source ranges. Without the entry of
	// RangesOf, it admits nobody.
	Guarded = 1 << 21
)

// AsExposed returns the key under which only the programs of pods find a frontend; see bpf/lib/exposed.h.
// The unspecified address stands for the addresses of all nodes.
func AsExposed(f workload.Frontend) workload.Frontend {
	f.Proto ^= listedExposed >> 24
	return f
}

// RangesOf returns the key and the run that hold the source ranges of an exposed frontend.
func RangesOf(f workload.Frontend, clients []netip.Prefix) (workload.Frontend, []netip.AddrPort) {
	const refused, admitted = 0, 1

	var builder netipx.IPSetBuilder
	for _, p := range clients {
		builder.AddPrefix(p)
	}
	set, _ := builder.IPSet() // an invalid prefix admits nobody

	var run []netip.AddrPort
	if first := f.AtAnyNode().Addr.Addr(); !set.Contains(first) {
		run = append(run, netip.AddrPortFrom(first, refused))
	}
	for _, r := range set.Ranges() {
		run = append(run, netip.AddrPortFrom(r.From(), admitted))
		if next := r.To().Next(); next.IsValid() {
			run = append(run, netip.AddrPortFrom(next, refused))
		}
	}

	f.Proto ^= listedRanges >> 24
	return f, run
}

// listing returns the flags that lead the programs from a frontend to its key, and the frontend's own protocol.
func listing(key workload.Frontend) (flags uint32, proto types.Proto) {
	for _, mark := range []uint32{listedExposed, listedRanges} {
		proto = key.Proto ^ types.Proto(mark>>24)
		if !slices.Contains([]types.Proto{types.ProtoTCP, types.ProtoUDP, types.ProtoSCTP, ProtoDraining}, proto) {
			continue
		}
		if key.Addr.Addr().IsUnspecified() {
			mark |= listedNodePort
		}
		return mark, proto
	}
	return 0, key.Proto
}

// Plain returns the frontend that a key is about.
func Plain(key workload.Frontend) workload.Frontend {
	_, key.Proto = listing(key)
	return key
}

// Listed describes a frontend in the kernel.
type Listed struct {
	Exposed  bool
	Affinity uint32 // in seconds
}

// Find returns the frontend that the programs of pods have at a destination. It takes any address for that of a node.
// It is safe for concurrent use.
func (m *Maps) Find(f workload.Frontend) (Listed, bool) {
	for _, key := range []workload.Frontend{f, AsExposed(f), AsExposed(f.AtAnyNode())} {
		var s service
		if m.services.Lookup(new(addrOf(key.Addr, key.Proto)), &s) == nil {
			return Listed{Exposed: key != f, Affinity: s.Affinity & affinitySeconds}, true
		}
	}
	return Listed{}, false
}
