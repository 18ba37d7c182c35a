package nfct

import (
	"encoding/binary"

	"github.com/mdlayher/netlink"
)

// FailedInserts counts the new connections that netfilter has dropped, because another one had their translated tuple.
func FailedInserts() (count uint32, _ error) {
	const (
		getStatsOfCPUs = 4 // IPCTNL_MSG_CT_GET_STATS_CPU
		insertFailed   = 9 // CTA_STATS_INSERT_FAILED
		headerSize     = 4 // struct nfgenmsg
	)

	err := With(func(t Table) error {
		answers, err := t.execute(message(getStatsOfCPUs, netlink.Dump, 0))
		for _, m := range answers {
			attrs, _ := netlink.UnmarshalAttributes(m.Data[headerSize:]) // none after an error
			for _, a := range attrs {
				if a.Type == insertFailed {
					count += binary.BigEndian.Uint32(a.Data)
				}
			}
		}
		return err
	})
	return count, err
}
