package workload

import (
	"cmp"
	"net/netip"

	"github.com/weirnet/weir/pkg/types"
)

// Frontend is an address and port on which a Service takes connections.
type Frontend struct {
	Addr  netip.AddrPort
	Proto types.Proto
}

// String prints for example "10.96.0.10:53/UDP".
func (f Frontend) String() string { return f.Addr.String() + "/" + f.Proto.String() }

// Compare orders frontends by address, port and protocol.
func (f Frontend) Compare(other Frontend) int {
	return cmp.Or(f.Addr.Compare(other.Addr), cmp.Compare(f.Proto, other.Proto))
}

// AtAnyNode returns the frontend with the unspecified address of its family, which stands for the addresses of all nodes.
func (f Frontend) AtAnyNode() Frontend {
	f.Addr = netip.AddrPortFrom(netip.PrefixFrom(f.Addr.Addr(), 0).Masked().Addr(), f.Addr.Port())
	return f
}
