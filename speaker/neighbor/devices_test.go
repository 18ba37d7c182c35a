package neighbor

import (
	"net/netip"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestADeviceThatIsDownKeepsItsLostAddresses(t *testing.T) {
	addressed := func(d Device) Device {
		d.Addrs = []netip.Addr{netip.MustParseAddr("2001:db8::2")}
		d.Networks = []netip.Prefix{netip.MustParsePrefix("2001:db8::/64")}
		return d
	}
	up := Device{Index: 1, Running: true}
	down := Device{Index: 1}
	successor := addressed(Device{Index: 2, Running: true})

	for _, c := range []struct {
		name              string
		former, now, want []Device
	}{
		{"they were removed with the carrier", []Device{addressed(up)}, []Device{down}, []Device{addressed(down)}},
		{"it stays down", []Device{addressed(down)}, []Device{down}, []Device{addressed(down)}},
		{"it still has them", []Device{addressed(up)}, []Device{addressed(down)}, []Device{addressed(down)}},
		{"it is up without them", []Device{addressed(down)}, []Device{up}, []Device{up}},
		{"another device has the network", []Device{addressed(down)}, []Device{down, successor}, []Device{down, successor}},
	} {
		t.Run(c.name, func(t *testing.T) {
			KeepLostAddresses(c.now, c.former)
			require.Equal(t, c.want, c.now)
		})
	}
}
