package router

import (
	"cmp"
	"errors"
	"net"
	"net/netip"
	"slices"
	"sync"

	"github.com/vishvananda/netlink"

	"go4.org/netipx"
	"golang.org/x/sys/unix"

	"github.com/weirnet/weir/pkg/datapath/link"
	"github.com/weirnet/weir/pkg/datapath/nldump"
	"github.com/weirnet/weir/pkg/datapath/route"
	"github.com/weirnet/weir/pkg/datapath/rtnl"
	"github.com/weirnet/weir/pkg/egress/kernel"
)

// host has the addresses and routes of this node.
type host struct {
	addresses   []link.Address // in the kernel's order; also those of the loopback device
	own         []netip.Addr   // of the Node object
	egressIPs   []netip.Addr   // of all policies
	deviceTo    func(netip.Addr) string
	ruledDevice func(from, to netip.Addr) string
	rules       []netlink.Rule

	sourceTo  func(netip.Addr) netip.Addr // which the kernel chooses
	routesOf  func(link.Device) []kernel.DeviceRoute
	holdsOnly func(link.Device) bool // it has addresses, but carries no packets
}

// lazyHost reads the kernel at its first call. own are the addresses of the Node object.
func lazyHost(own []netip.Addr) func() (host, error) {
	return sync.OnceValues(func() (host, error) {
		addresses, err := link.Addresses()
		loopback, loopbackErr := link.LoopbackAddresses()
		for _, a := range loopback {
			addresses = append(addresses, link.Address{Device: link.Device{Name: "lo"}, Addr: a})
		}

		rules, rulesErr := nldump.Rules(netlink.FAMILY_ALL)
		h := host{
			addresses:   addresses,
			own:         own,
			deviceTo:    memoize(routedDevice),
			ruledDevice: ruledDevices(),
			rules:       rules,
			sourceTo:    memoize(preferredSource),
			routesOf:    memoize(routesThrough),
			holdsOnly:   memoize(isDummy),
		}
		return h, errors.Join(err, loopbackErr, rulesErr)
	})
}

// outside returns the host with only the addresses that may serve outside. It leaves out those that Weir has given to lo
// as the gateways of its pods, because no outside host routes them.
func (h host) outside(pools []netip.Prefix) host {
	h.addresses = slices.DeleteFunc(slices.Clone(h.addresses), func(a link.Address) bool {
		return slices.ContainsFunc(pools, func(p netip.Prefix) bool { return p.Contains(a.Addr) })
	})
	return h
}

// memoize asks the kernel once for each argument.
func memoize[K comparable, V any](ask func(K) V) func(K) V {
	known := map[K]V{}
	return func(key K) V {
		if _, asked := known[key]; !asked {
			known[key] = ask(key)
		}
		return known[key]
	}
}

func preferredSource(to netip.Addr) (source netip.Addr) {
	if routes, _ := rtnl.Handle().RouteGet(to.AsSlice()); len(routes) > 0 { // it fails without a route
		source, _ = netipx.FromStdIP(routes[0].Src)
	}
	return source
}

func isDummy(d link.Device) bool {
	l, err := netlink.LinkByName(d.Name)
	return err == nil && (l.Type() == "dummy" || l.Attrs().Flags&net.FlagLoopback != 0)
}

// routesThrough returns the best route of the main table through a device to each destination, in both families.
func routesThrough(d link.Device) (out []kernel.DeviceRoute) {
	filter := &netlink.Route{Table: route.MainTable, Type: unix.RTN_UNICAST}
	all, _ := nldump.FilteredRoutes(netlink.FAMILY_ALL, filter, netlink.RT_FILTER_TABLE|netlink.RT_FILTER_TYPE) // none after an error
	slices.SortStableFunc(all, func(a, b netlink.Route) int { return cmp.Compare(a.Priority, b.Priority) })

	taken := map[netip.Prefix]bool{}
	for _, r := range all {
		if r.Dst == nil || r.Protocol == route.Protocol {
			continue
		}
		to, _ := netip.ParsePrefix(r.Dst.String())
		for _, hop := range append(r.MultiPath, &netlink.NexthopInfo{LinkIndex: r.LinkIndex, Gw: r.Gw, Via: r.Via}) {
			if hop.LinkIndex == d.Index && hop.Via == nil && !taken[to] && !to.Addr().IsLinkLocalUnicast() {
				taken[to] = true
				via, _ := netipx.FromStdIP(hop.Gw)
				out = append(out, kernel.DeviceRoute{To: to, Device: d.Index, Via: via})
			}
		}
	}
	return out
}

// routedDevice names the device of the route to an address; empty: there is none. The unspecified address stands
// for the default route.
func routedDevice(a netip.Addr) string {
	if a.IsUnspecified() {
		defaults, _ := route.Defaults() // none after an error
		if i := slices.IndexFunc(defaults, func(d route.Default) bool { return d.V6 == a.Is6() }); i >= 0 {
			return defaults[i].Link
		}
		return ""
	}

	routes, _ := rtnl.Handle().RouteGet(a.AsSlice()) // it fails without a route
	if len(routes) == 0 {
		return ""
	}
	return linkName(routes[0].LinkIndex)
}

// ruledDevices returns a function that names the device to which a routing rule for a source diverts
// packets; empty: none does. It asks the kernel once for each pair.
func ruledDevices() func(from, to netip.Addr) string {
	ask := memoize(func(pair [2]netip.Addr) string { return ruledDevice(pair[0], pair[1]) })
	return func(from, to netip.Addr) string { return ask([2]netip.Addr{from, to}) }
}

func ruledDevice(from, to netip.Addr) string {
	// Both fail without a route.
	plain, _ := rtnl.Handle().RouteGet(to.AsSlice())
	ruled, _ := rtnl.Handle().RouteGetWithOptions(to.AsSlice(), &netlink.RouteGetOptions{SrcAddr: from.AsSlice()})
	if len(ruled) == 0 {
		return ""
	}

	// Within one table, the source only chooses among the next hops of a route.
	if len(plain) > 0 && (plain[0].Table == ruled[0].Table || plain[0].LinkIndex == ruled[0].LinkIndex) {
		return ""
	}
	return linkName(ruled[0].LinkIndex)
}

// linkName is empty if the link has gone.
func linkName(index int) string {
	l, err := netlink.LinkByIndex(index)
	if err != nil {
		return ""
	}
	return l.Attrs().Name
}

// firstPublic has an address of each family that only a route to the internet covers.
var firstPublic = []netip.Addr{netip.MustParseAddr("1.0.0.0"), netip.MustParseAddr("2000::")}

// sample returns an address of a destination. The default route cannot stand for 0.0.0.0/0, because
// a VPN overrides it by two halves or by a routing rule.
func sample(p netip.Prefix) netip.Addr {
	if i := slices.IndexFunc(firstPublic, p.Contains); i >= 0 {
		return firstPublic[i]
	}
	return p.Addr()
}
