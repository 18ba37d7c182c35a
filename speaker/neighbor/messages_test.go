package neighbor

import (
	"net"
	"net/netip"
	"os"
	"slices"
	"testing"

	"github.com/gopacket/gopacket"
	"github.com/gopacket/gopacket/layers"
	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/testutils/leaks"
)

func TestMain(m *testing.M) { os.Exit(leaks.Check(m)) }

func FuzzAnAnswerNamesTheTargetAndProvokesNoOther(f *testing.F) {
	own, other := net.HardwareAddr{2, 0, 0, 0, 0, 1}, net.HardwareAddr{2, 0, 0, 0, 0, 2}
	solicitation := advertisement(netip.MustParseAddr("2001:db8::1"), netip.MustParseAddr("ff02::1:ff00:1"), other)
	solicitation[ipv6HeaderLength] = neighborSolicitation
	for _, seed := range [][]byte{solicitation, slices.Concat(arpRequest, other, []byte{192, 0, 2, 1}, broadcastMAC, []byte{192, 0, 2, 80})} {
		_, ok := parseQuestion(seed, other)
		require.True(f, ok)
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		q, ok := parseQuestion(b, other)
		if !ok {
			return
		}
		for _, m := range append(announcements(q.target, own), q.answer(own)) {
			_, provokes := parseQuestion(m.payload, own)
			require.False(t, provokes)
			var addr, mac []byte
			if q.target.Is4() {
				arp := gopacket.NewPacket(m.payload, layers.LayerTypeARP, gopacket.Default).Layers()[0].(*layers.ARP)
				addr, mac = arp.SourceProtAddress, arp.SourceHwAddress
			} else {
				na := gopacket.NewPacket(m.payload, layers.LayerTypeIPv6, gopacket.Default).Layers()[2].(*layers.ICMPv6NeighborAdvertisement)
				addr, mac = na.TargetAddress, na.Options[0].Data
			}
			require.Equal(t, [][]byte{q.target.AsSlice(), own}, [][]byte{addr, mac})
		}
	})
}
