package route

import (
	"errors"
	"fmt"
	"net/netip"

	"github.com/vishvananda/netlink"
	"go4.org/netipx"
	"golang.org/x/sys/unix"

	"github.com/weirnet/weir/pkg/datapath/nldump"
)

// Hop is the target of a direct route: another node on one of this node's links.
type Hop struct {
	Via     netip.Addr // the other node, or a link-local gateway
	IfIndex int
	Source  netip.Addr // of the packets that this node sends itself; invalid: the kernel chooses
}

// Direct returns Weir's routes to the pod prefixes of other nodes, and all routes that
// other programs have in the table.
func (t Table) Direct() (ours, others map[netip.Prefix]Hop, err error) {
	ours, others = map[netip.Prefix]Hop{}, map[netip.Prefix]Hop{}
	for _, family := range []int{netlink.FAMILY_V4, netlink.FAMILY_V6} {
		routes, err := nldump.FilteredRoutes(family, &netlink.Route{Table: int(t)}, netlink.RT_FILTER_TABLE)
		if err != nil {
			return nil, nil, fmt.Errorf("list the routes to other nodes: %w", err)
		}
		for _, r := range routes {
			switch p, ok := prefixOf(r.Dst); {
			case ok && r.Protocol != protocol:
				others[p] = hopOf(r)
			case ok && r.Gw != nil:
				ours[p] = hopOf(r)
			}
		}
	}
	return ours, others, nil
}

// SetDirect adds the route to a prefix, or changes it by one write. The caller must have
// checked with Direct that no other program has a route to the prefix.
func (t Table) SetDirect(p netip.Prefix, h Hop) error {
	if err := netlink.RouteReplace(t.direct(p, h)); err != nil {
		return fmt.Errorf("set the route to %s via %s: %w", p, h.Via, err)
	}
	return nil
}

// RemoveDirect removes a route of Weir that Direct has returned; a missing one is no error.
func (t Table) RemoveDirect(p netip.Prefix, h Hop) error {
	if err := netlink.RouteDel(t.direct(p, h)); err != nil && !errors.Is(err, unix.ESRCH) {
		return fmt.Errorf("remove the route to %s via %s: %w", p, h.Via, err)
	}
	return nil
}

func (t Table) direct(p netip.Prefix, h Hop) *netlink.Route {
	r := &netlink.Route{Dst: netipx.PrefixIPNet(p), Gw: h.Via.AsSlice(), Src: h.Source.AsSlice(), LinkIndex: h.IfIndex, Table: int(t), Protocol: protocol}
	if h.Via.Is4() && h.Via.IsLinkLocalUnicast() {
		r.SetFlag(netlink.FLAG_ONLINK)
	}
	return r
}

func hopOf(r netlink.Route) Hop {
	source, _ := netip.AddrFromSlice(r.Src)
	return Hop{nextHop(&netlink.NexthopInfo{Gw: r.Gw, Via: r.Via}), r.LinkIndex, source.Unmap()}
}
