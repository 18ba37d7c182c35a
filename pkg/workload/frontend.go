package workload

import (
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
