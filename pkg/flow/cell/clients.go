package cell

import (
	"net/netip"

	"github.com/weirnet/weir/pkg/chained/connections"
	"github.com/weirnet/weir/pkg/datapath/nfct"
	"github.com/weirnet/weir/pkg/datapath/pinned"
	"github.com/weirnet/weir/pkg/ipcache"
	"github.com/weirnet/weir/pkg/types"
)

// clients finds the own addresses of forwarded clients.
type clients struct {
	addresses *ipcache.IPCache
	maps      *pinned.Maps
}

// of is parser.Parser.ClientOf.
func (c clients) of(protocol types.Proto, from, to netip.AddrPort) (client netip.Addr, forwarded bool) {
	if !c.addresses.Lookup(from.Addr()).PrefixIdentity.IsForwarded() {
		return netip.Addr{}, false
	}
	records := connections.ServiceTables{Services: c.maps.Services, Backups: c.maps.Backups}
	client, _ = records.Client(nfct.Tuple{Protocol: uint8(protocol), From: from, To: to})
	return client, true
}
