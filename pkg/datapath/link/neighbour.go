package link

import (
	"fmt"
	"net/netip"

	"github.com/vishvananda/netlink"

	"github.com/weirnet/weir/pkg/datapath/nldump"
	"github.com/weirnet/weir/pkg/types"
)

// Neighbour is an address on the link of a device.
type Neighbour struct {
	IfIndex int
	Addr    netip.Addr
}

// ResolveNeighbours returns the MAC addresses that the kernel knows for the neighbours. It also asks
// the kernel to look for the missing ones and to confirm the stale ones, but does not wait.
// So a later call finds a new or changed MAC, and lacks a neighbour that no longer answers.
func ResolveNeighbours(neighbours []Neighbour) (map[Neighbour]types.MAC, error) {
	if len(neighbours) == 0 {
		return nil, nil
	}
	list, err := nldump.Neighbours(0, netlink.FAMILY_ALL)
	if err != nil {
		return nil, fmt.Errorf("list the node's neighbours: %w", err)
	}
	entries := map[Neighbour]netlink.Neigh{}
	for _, e := range list {
		entries[Neighbour{e.LinkIndex, addrOf(e.IP)}] = e
	}
	out := map[Neighbour]types.MAC{}
	for _, n := range neighbours {
		e := entries[n]
		if len(e.HardwareAddr) == len(types.MAC{}) { // the kernel sends it only for valid entries
			out[n] = types.MAC(e.HardwareAddr)
		}
		ofOthers := e.Flags&netlink.NTF_EXT_LEARNED != 0 || e.FlagsExt&netlink.NTF_EXT_MANAGED != 0 // a request would clear these flags
		if !ofOthers && (e.State == netlink.NUD_NONE || e.State == netlink.NUD_STALE || e.State == netlink.NUD_FAILED) {
			// After a failure the neighbour stays missing, which the caller sees.
			_ = netlink.NeighSet(&netlink.Neigh{LinkIndex: n.IfIndex, IP: n.Addr.AsSlice(), Flags: netlink.NTF_USE})
		}
	}
	return out, nil
}
