package route

import (
	"net"
	"net/netip"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/vishvananda/netlink"
	"go4.org/netipx"
	"golang.org/x/sys/unix"

	"github.com/weirnet/weir/pkg/testutils"
)

func TestAFinderSeesTheRoutesThatTheKernelChooses(t *testing.T) {
	testutils.Kernel(t)
	a, b := twoLinks(t)
	addr, own := netip.MustParseAddr, netip.MustParseAddr("192.0.2.1")
	to := func(prefix string) *net.IPNet { return netipx.PrefixIPNet(netip.MustParsePrefix(prefix)) }
	for _, index := range []int{a, b} {
		require.NoError(t, netlink.LinkSetUp(&netlink.Veth{LinkAttrs: netlink.LinkAttrs{Index: index}}))
	}
	require.NoError(t, netlink.AddrAdd(&netlink.Veth{LinkAttrs: netlink.LinkAttrs{Index: a}}, &netlink.Addr{IPNet: &net.IPNet{IP: own.AsSlice(), Mask: net.CIDRMask(24, 32)}}))

	const mark, markedTable = 0x200, 2005
	router, router6 := addr("192.0.2.9"), addr("fe80::9")
	for _, r := range []netlink.Route{
		{Dst: to("10.1.0.0/24"), Gw: router.AsSlice(), Hoplimit: 9},
		{Dst: to("10.2.0.0/24"), Gw: router.AsSlice(), MTU: 1400},
		{Dst: to("10.3.0.0/24"), MultiPath: []*netlink.NexthopInfo{{LinkIndex: a, Gw: router.AsSlice()}, {LinkIndex: b}}},
		{Dst: to("10.4.0.0/24"), LinkIndex: b, Via: &netlink.Via{AddrFamily: unix.AF_INET6, Addr: router6.AsSlice()}},
		{Dst: to("10.5.0.0/24"), Type: unix.RTN_UNREACHABLE},
		{Dst: to("fd01::/64"), LinkIndex: a, Gw: router6.AsSlice()},
		{Dst: to("10.1.0.0/24"), LinkIndex: b, Table: markedTable},
	} {
		require.NoError(t, netlink.RouteAdd(&r), r.Dst)
	}
	rule := netlink.NewRule()
	rule.Mark, rule.Table = mark, markedTable
	require.NoError(t, netlink.RuleAdd(rule))

	var f Finder
	defer f.Close()
	for destination, want := range map[string]netip.Addr{"10.1.0.1": router, "10.4.0.1": router6, "fd01::1": router6, "192.0.2.7": {}} {
		got, ok := f.NextHop(addr(destination))
		require.True(t, ok, destination)
		require.Equal(t, want, got, destination)
	}
	for _, destination := range []string{"10.5.0.1", "10.9.0.1", "fd09::1"} {
		_, ok := f.NextHop(addr(destination))
		require.False(t, ok, destination)
	}

	for destination, want := range map[string]int{"10.1.0.1": a, "192.0.2.7": a, "10.2.0.1": 0, "10.3.0.1": 0, "10.9.0.1": 0} {
		require.Equal(t, want, f.PlainDevice(own, addr(destination), 0), destination)
	}
	require.Equal(t, b, f.PlainDevice(own, addr("10.1.0.1"), mark))
}
