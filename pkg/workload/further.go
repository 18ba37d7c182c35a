package workload

import (
	"net/netip"
	"slices"
)

// IsFurther reports whether a node lists an internal address after its first one of that family.
// A pod of the node may have such an address: the cloud controller of AWS lists all addresses of
// a machine's interfaces, and the VPC CNI gives these to pods. n may be nil.
func (n *Node) IsFurther(a netip.Addr) bool {
	if n == nil || n.APIServer || slices.Contains(n.External, a) {
		return false
	}

	isInternalOfFamily := func(b netip.Addr) bool { return b.Is4() == a.Is4() && !slices.Contains(n.External, b) }
	return slices.Index(n.Addresses, a) > slices.IndexFunc(n.Addresses, isInternalOfFamily)
}
