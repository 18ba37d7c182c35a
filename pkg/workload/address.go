package workload

import "net/netip"

// NoHostAddress says why no host can have an address; empty: one can.
func NoHostAddress(a netip.Addr) string {
	switch {
	case a.IsUnspecified():
		return "is the unspecified address, which no host can have (RFC 1122, RFC 4291)"
	case a.IsLoopback():
		return "is a loopback address"
	case a.IsMulticast():
		return "is a multicast address"
	case a.IsLinkLocalUnicast():
		return "is a link-local address"
	case a == netip.AddrFrom4([4]byte{255, 255, 255, 255}):
		return "is the broadcast address"
	}
	return ""
}
