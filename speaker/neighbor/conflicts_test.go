package neighbor

import (
	"net"
	"net/netip"
	"testing"

	"github.com/stretchr/testify/require"
)

var (
	balancer   = netip.MustParseAddr("192.0.2.80")
	printerMAC = net.HardwareAddr{2, 0, 0, 0, 0, 9}
)

// runTicks lets a host answer all probes, unless it is nil.
func runTicks(c *conflicts, count int, host net.HardwareAddr) (probed, regained []netip.Addr) {
	for range count {
		probes, back := c.tick()
		probed = append(probed, probes...)
		regained = append(regained, back...)
		for _, a := range probes {
			if host != nil {
				c.claimed(a, host)
			}
		}
	}
	return probed, regained
}

func TestAConflictLastsWhileAnotherHostAnswers(t *testing.T) {
	var c conflicts
	c.set([]netip.Addr{balancer}, false)
	probed, regained := runTicks(&c, 4*routineTicks, nil)
	require.Len(t, probed, 4)
	require.Empty(t, regained)
	require.Empty(t, c.confirmed())

	_, regained = runTicks(&c, routineTicks+probesToDecide, printerMAC)
	require.Empty(t, regained, "the speaker does not fight for the address")
	require.Equal(t, printerMAC, c.confirmed()[balancer])

	runTicks(&c, 2, nil)
	require.NotEmpty(t, c.confirmed(), "two frames may get lost")

	_, regained = runTicks(&c, 2, nil)
	require.Equal(t, []netip.Addr{balancer}, regained)
	require.Empty(t, c.confirmed())
}

func TestAnAddressIsAnnouncedAgainAfterAnotherSpeakerStoodIn(t *testing.T) {
	var c conflicts
	c.set([]netip.Addr{balancer}, false)
	for range repeats {
		c.claimed(balancer, printerMAC)
	}
	require.Empty(t, c.confirmed())

	_, regained := runTicks(&c, routineTicks, nil)
	require.Equal(t, []netip.Addr{balancer}, regained)
}

func TestManyAddressesAreProbedInTurn(t *testing.T) {
	var addrs []netip.Addr
	for a := balancer; len(addrs) < 100; a = a.Next() {
		addrs = append(addrs, a)
	}

	for _, host := range []net.HardwareAddr{nil, printerMAC} {
		var c conflicts
		c.set(addrs, false)
		runTicks(&c, 2*len(addrs), host)

		probed, _ := runTicks(&c, len(addrs), host)
		require.ElementsMatch(t, addrs, probed)
	}
}

func TestRepliesAndAnnouncementsClaimAnAddressButProbesDoNot(t *testing.T) {
	own := net.HardwareAddr{2, 0, 0, 0, 0, 1}
	for _, a := range []netip.Addr{balancer, netip.MustParseAddr("2001:db8::80")} {
		asked := probeFor(a, own).payload
		require.NotEqual(t, a, claimedAddress(asked))
		q, ok := parseQuestion(asked, own)
		require.True(t, ok)
		require.Equal(t, own, q.answer(printerMAC).to, "no client hears the reply")

		for _, m := range append(announcements(a, printerMAC), q.answer(printerMAC)) {
			require.Equal(t, a, claimedAddress(m.payload))
			for length := range m.payload {
				require.NotPanics(t, func() { claimedAddress(m.payload[:length]) })
			}
		}
	}
}
