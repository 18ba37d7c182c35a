package route

import (
	"errors"
	"net/netip"

	"github.com/vishvananda/netlink"
	"go4.org/netipx"
	"golang.org/x/sys/unix"
)

// Disown removes the route by which a device makes its copy of the node's address local. The copy then only serves
// as a source, and the node stops answering for the address when its own device loses it, also while no agent runs.
func Disown(ifIndex int, a netip.Addr) error {
	local := &netlink.Route{
		LinkIndex: ifIndex,
		Dst:       netipx.AddrIPNet(a),
		Table:     unix.RT_TABLE_LOCAL,
		Type:      unix.RTN_LOCAL,
		Scope:     netlink.SCOPE_NOWHERE,
	}
	if err := netlink.RouteDel(local); !errors.Is(err, unix.ESRCH) {
		return err
	}
	return nil
}
