package route

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"
	"go4.org/netipx"
	"golang.org/x/sys/unix"

	"github.com/weirnet/weir/pkg/datapath/nldump"
	"github.com/weirnet/weir/pkg/datapath/rtnl"
)

// blackholeMetric is no default, so another program's route to the same address fits beside ours.
const blackholeMetric = 87

// Blackhole is a host route that only tells a routing daemon of an address. It has no device, so
// no change of a link removes it.
type Blackhole struct {
	Table Table
	Addr  netip.Addr
}

// String names the address and the table.
func (b Blackhole) String() string { return fmt.Sprintf("route to %s in table %d", b.Addr, b.Table) }

// Add adds the route. It replaces none.
func (b Blackhole) Add() error {
	if err := rtnl.Handle().RouteAdd(b.route()); err != nil {
		return fmt.Errorf("add the %s with metric %d: %w", b, blackholeMetric, err)
	}
	return nil
}

// Remove removes the route; a missing one is no error.
func (b Blackhole) Remove() error {
	if err := rtnl.Handle().RouteDel(b.route()); err != nil && !errors.Is(err, unix.ESRCH) {
		return fmt.Errorf("remove the %s: %w", b, err)
	}
	return nil
}

// Blackholes returns those of Weir in all tables.
func Blackholes() (out []Blackhole, _ error) {
	for _, family := range []int{netlink.FAMILY_V4, netlink.FAMILY_V6} {
		filter := &netlink.Route{Table: unix.RT_TABLE_UNSPEC, Protocol: protocol, Type: unix.RTN_BLACKHOLE}
		routes, err := nldump.FilteredRoutes(family, filter, netlink.RT_FILTER_TABLE|netlink.RT_FILTER_PROTOCOL|netlink.RT_FILTER_TYPE)
		if err != nil {
			return nil, fmt.Errorf("list the routes to announced addresses: %w", err)
		}
		for _, r := range routes {
			if addr, ok := hostAddr(r.Dst); ok && r.Priority == blackholeMetric {
				out = append(out, Blackhole{Table(r.Table), addr})
			}
		}
	}
	return out, nil
}

// HasRule reports whether a routing rule looks into the table, where a Blackhole would drop packets.
func (t Table) HasRule() (bool, error) {
	rules, err := nldump.Rules(netlink.FAMILY_ALL)
	if err != nil {
		return false, fmt.Errorf("list the routing rules: %w", err)
	}
	return slices.ContainsFunc(rules, func(r netlink.Rule) bool { return r.Table == int(t) }), nil
}

func (b Blackhole) route() *netlink.Route {
	return &netlink.Route{
		Dst:      netipx.AddrIPNet(b.Addr),
		Type:     unix.RTN_BLACKHOLE,
		Priority: blackholeMetric,
		Table:    int(b.Table),
		Protocol: protocol,
	}
}
