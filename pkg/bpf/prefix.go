package bpf

import (
	"fmt"
	"net/netip"
)

// The values of a field "family" in a map or an event: FAMILY_* of bpf/lib/types.h.
const FamilyV4, FamilyV6 = 1, 2

// Addr decodes an address of a map, which has IPv4 in its first four bytes.
func Addr(family uint8, b [16]byte) netip.Addr {
	if family == FamilyV4 {
		return netip.AddrFrom4([4]byte(b[:4]))
	}
	return netip.AddrFrom16(b)
}

const fixedBits = 32 // family and padding before the address

// PrefixKey is struct ipcache_key, the key of the tries that hold prefixes of both families.
type PrefixKey struct {
	PrefixLen uint32
	Family    uint8
	Pad       [3]byte
	Address   [16]byte
}

// NewPrefixKey returns the key of a prefix. It refuses an invalid or IPv4-mapped one.
func NewPrefixKey(p netip.Prefix) (PrefixKey, error) {
	if !p.IsValid() || p.Addr().Is4In6() {
		return PrefixKey{}, fmt.Errorf("%q is no prefix for a kernel map; give an IPv4 or IPv6 prefix", p)
	}
	k := PrefixKey{PrefixLen: fixedBits + uint32(p.Bits()), Family: FamilyV6}
	if p.Addr().Is4() {
		k.Family = FamilyV4
	}
	copy(k.Address[:], p.Masked().Addr().AsSlice())
	return k, nil
}

// Prefix is not valid if NewPrefixKey makes no such key. For the kernel, keys that differ
// only behind their prefix are one.
func (k PrefixKey) Prefix() netip.Prefix {
	if k.Pad != [3]byte{} || k.Family != FamilyV4 && k.Family != FamilyV6 {
		return netip.Prefix{}
	}
	p := netip.PrefixFrom(Addr(k.Family, k.Address), int(k.PrefixLen)-fixedBits).Masked()
	if p.Addr().Is4In6() {
		return netip.Prefix{}
	}
	return p
}
