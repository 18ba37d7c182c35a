package nfct

import (
	"errors"
	"fmt"
	"slices"

	"github.com/mdlayher/netlink"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"
)

// DeleteIf removes the chosen entries, also those of protocols without ports.
func DeleteIf(chosen func(Entry) bool) error {
	var requests []netlink.Message
	dump := nl.NewNetlinkRequest(unix.NFNL_SUBSYS_CTNETLINK<<8|nl.IPCTNL_MSG_CT_GET, unix.NLM_F_DUMP)
	dump.AddData(&nl.Nfgenmsg{NfgenFamily: unix.AF_UNSPEC})
	err := dump.ExecuteIter(unix.NETLINK_NETFILTER, 0, func(data []byte) bool {
		if chosen(decodeEntry(netlink.Message{Data: data})) {
			// The kernel takes its own description as the request: it has the tuple, the zone and the id.
			request := message(nl.IPCTNL_MSG_CT_DELETE, netlink.Acknowledge, 0)
			request.Data = slices.Clone(data)
			requests = append(requests, request)
		}
		return true
	})
	if err != nil {
		return fmt.Errorf("list netfilter's connections: %w; the kernel needs the module nf_conntrack_netlink", err)
	}
	if len(requests) == 0 {
		return nil
	}

	return With(func(t Table) error {
		for _, request := range requests {
			if _, err := t.execute(request); err != nil && !errors.Is(err, unix.ENOENT) {
				return fmt.Errorf("delete one of netfilter's connections: %w", err)
			}
		}
		return nil
	})
}
