package connections

import (
	"net/netip"

	"github.com/cilium/ebpf"

	"github.com/weirnet/weir/pkg/datapath/nfct"
	"github.com/weirnet/weir/pkg/maps/lbmap"
)

// Client returns the address by which policy judges the connection of a forwarded client; see bpf/lib/clients.h.
// It returns false if the programs have no record of it.
func (t ServiceTables) Client(forwarded nfct.Tuple) (_ netip.Addr, found bool) {
	k := key{encode(forwarded), client}
	var record []byte
	_ = t.withTable(lbmap.FlowsName, func(_, table *ebpf.Map) (err error) { // an unread record is like an evicted one
		record, err = table.LookupBytes(&k)
		return err
	})

	if record == nil {
		backup, ok := t.Backups.Table(client).Find(k.Ends)
		if !ok {
			return netip.Addr{}, false
		}
		record = backup[:]
	}
	return decodeEnd(record).Addr(), true
}
