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

// DefaultGateway returns the node's own address in its pod prefix, unless a setting names another.
func DefaultGateway(pods netip.Prefix) netip.Addr { return pods.Addr().Next() }

// ReservedGateway returns the address of a pod prefix that other nodes take for its node, so that
// no pod may have it. A prefix of one or two addresses has none.
func ReservedGateway(pods netip.Prefix) (a netip.Addr, ok bool) {
	_, ok = OutsideSource(pods)
	return DefaultGateway(pods), ok
}

// OutsideSource returns the address that a node gives to the outside clients which it forwards to
// the pods of other nodes. It is the network address of its pod prefix: no pod has it, and all nodes have
// a route to it. A prefix of one or two addresses has none to spare.
func OutsideSource(pods netip.Prefix) (a netip.Addr, ok bool) {
	return pods.Addr(), pods.Bits() < pods.Addr().BitLen()-1
}
