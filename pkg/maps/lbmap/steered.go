package lbmap

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"github.com/weirnet/weir/pkg/bpf"
)

const steeredName = "weir_steered"

// prefixKey is struct ipcache_key.
type prefixKey struct {
	Bits   uint32
	Family uint8
	_      [3]byte
	Addr   [16]byte
}

func prefixKeyOf(p netip.Prefix) prefixKey {
	k := prefixKey{Bits: 32 + uint32(p.Bits()), Family: bpf.FamilyV6}
	if p.Addr().Is4() {
		k.Family = bpf.FamilyV4
	}
	copy(k.Addr[:], p.Masked().Addr().AsSlice())
	return k
}

// SetSteered gives the sources with which a translated packet is routed a second time; see bpf/lib/steer.h.
func (o *Outside) SetSteered(sources []netip.Prefix, except []netip.Addr) error {
	have := map[prefixKey]uint32{}
	if err := bpf.Each(o.steered, func(k prefixKey, value uint32) { have[k] = value }); err != nil {
		return fmt.Errorf("read %s: %w", steeredName, err)
	}

	var err error
	wanted := map[prefixKey]bool{}
	put := func(p netip.Prefix, value uint32) {
		k := prefixKeyOf(p)
		if old, exists := have[k]; !wanted[k] && (!exists || old != value) {
			err = errors.Join(err, o.steered.Put(&k, value))
		}
		wanted[k] = true
	}

	// The exceptions come first, so that they hold from the first moment, and win over an equal source.
	for _, a := range except {
		if slices.ContainsFunc(sources, func(p netip.Prefix) bool { return p.Contains(a) }) {
			put(netip.PrefixFrom(a, a.BitLen()), 0)
		}
	}
	for _, p := range sources {
		put(p, 1)
	}

	var stale []prefixKey
	for k := range have {
		if !wanted[k] {
			stale = append(stale, k)
		}
	}
	if err = errors.Join(err, bpf.Delete(o.steered, stale)); err != nil {
		return writeError(steeredName, o.steered, err)
	}
	return nil
}
