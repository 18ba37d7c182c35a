package kernel

import (
	"net/netip"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/vishvananda/netlink"
	"go4.org/netipx"
	"golang.org/x/sys/unix"
)

func ruleFrom(a netip.Addr, priority, table int) netlink.Rule {
	r := netlink.NewRule()
	r.Src = netipx.AddrIPNet(a)
	r.Priority = priority
	r.Table = table
	return *r
}

func TestCopiesOfRulesKeepTheirOrderBehindThoseOfWeir(t *testing.T) {
	a := netip.MustParseAddr("198.51.100.1")
	marked := ruleFrom(a, 60, 3)
	marked.Mark = 1
	all := []netlink.Rule{ruleFrom(a, 50, 1), ruleFrom(a, 50, 2), marked, ruleFrom(a.Next(), 70, 4), ruleFrom(a, 1000, 5)}

	require.Equal(t, []rule{
		{family: unix.AF_INET, priority: 91, table: 1},
		{family: unix.AF_INET, priority: 92, table: 2},
		{family: unix.AF_INET, priority: 1000, table: 5},
	}, rulesFor(a, all))

	all[0].Goto = 1000
	require.Empty(t, rulesFor(a, all))
}

func TestAddressesWithTheSameRulesShareAMark(t *testing.T) {
	var s Steering
	a := netip.MustParseAddr("198.51.100.1")
	addNext := func(table int) bool {
		a = a.Next()
		return s.Add(a, []netlink.Rule{ruleFrom(a, 1000, table)})
	}

	for i := range steeringMarks {
		require.True(t, addNext(100+i))
	}
	require.False(t, addNext(200), "no mark is left")
	require.True(t, addNext(100))

	a = netip.MustParseAddr("2001:db8::1")
	require.True(t, addNext(200), "each family has all marks")
}
