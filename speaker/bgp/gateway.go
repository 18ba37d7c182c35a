package bgp

import (
	"cmp"
	"errors"
	"net"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"
)

// DefaultGateway returns the router of the default route with the lowest metric.
func DefaultGateway(ipv4 bool) (netip.Addr, error) {
	family := netlink.FAMILY_V6
	if ipv4 {
		family = netlink.FAMILY_V4
	}
	routes, err := netlink.RouteListFiltered(family, &netlink.Route{}, netlink.RT_FILTER_DST)
	routes = slices.DeleteFunc(routes, func(r netlink.Route) bool { return r.Gw == nil })
	if len(routes) == 0 {
		return netip.Addr{}, cmp.Or(err, errors.New("the node has no default route with a single gateway"))
	}

	best := slices.MinFunc(routes, func(a, b netlink.Route) int { return cmp.Compare(a.Priority, b.Priority) })
	gateway, _ := netip.AddrFromSlice(best.Gw)
	if ipv4 || !gateway.IsLinkLocalUnicast() {
		return gateway.Unmap(), nil
	}

	device, err := net.InterfaceByIndex(best.LinkIndex)
	if err != nil {
		return netip.Addr{}, err
	}
	return gateway.WithZone(device.Name), nil
}
