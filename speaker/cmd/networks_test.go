package cmd

import (
	"net/netip"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/service/speaker"
	"github.com/weirnet/weir/speaker/neighbor"
)

// roundOnNetworks gives the node n1 one L2 address, and a device for each network. An empty text is a device without an address.
func roundOnNetworks(addr netip.Addr, networks ...string) *round {
	r := newRound(speaker.Plan{
		Addresses: map[netip.Addr]*speaker.Address{addr: {Policies: []string{"lan"}}},
		Policies:  map[string]speaker.L2Policy{"lan": {Nodes: []string{"n1"}}},
	}, speaker.Served{Addresses: map[netip.Addr]string{addr: ""}})

	r.selected = map[string][]neighbor.Device{}
	for _, network := range networks {
		d := neighbor.Device{Running: true}
		if network != "" {
			d.Networks = []netip.Prefix{netip.MustParsePrefix(network)}
		}
		r.selected["lan"] = append(r.selected["lan"], d)
	}

	r.own = speaker.Member{Serving: true, Networks: r.attachedNetworks()}
	r.members = map[string]speaker.Member{"n1": r.own}
	return r
}

func TestANodeLearnsFromOthersThatItLacksTheNetworkOfAnAddress(t *testing.T) {
	const cluster, clients = "198.51.100.0/24", "192.0.2.0/24"
	addr := netip.MustParseAddr("192.0.2.80")

	for name, c := range map[string]struct {
		own, other []string
		lacks      bool
	}{
		"only the other has it":            {[]string{cluster}, []string{cluster, clients}, true},
		"both have it":                     {[]string{cluster, clients}, []string{cluster, clients}, false},
		"no node has it":                   {[]string{cluster}, []string{cluster}, false},
		"a device has no address":          {[]string{cluster, ""}, []string{clients}, false},
		"the other has a wider mask":       {[]string{"192.0.2.0/25"}, []string{clients}, false},
		"the other has the address itself": {[]string{cluster}, []string{"192.0.2.80/32"}, false},
		"the policy leaves the node out":   {nil, []string{clients}, false},
	} {
		t.Run(name, func(t *testing.T) {
			r := roundOnNetworks(addr, c.own...)
			r.members["n2"] = roundOnNetworks(addr, c.other...).own

			r.own.Unplugged = r.missingNetworks(r.members)
			require.Equal(t, c.lacks, r.own.IsUnplugged(addr))
		})
	}
}

func TestTheBroadcastAddressOfTheLinkIsWithheld(t *testing.T) {
	addr := netip.MustParseAddr("192.0.2.255")
	l := layer2{Config: Config{Node: "n1"}}

	require.Contains(t, l.judge(roundOnNetworks(addr, "192.0.2.0/24"), addr).Withheld, "broadcast")
	for _, network := range []string{"192.0.2.0/23", "192.0.2.254/31", "198.51.100.0/24"} {
		require.Empty(t, l.judge(roundOnNetworks(addr, network), addr).Withheld, network)
	}
}
