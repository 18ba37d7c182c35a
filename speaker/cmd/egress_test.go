package cmd

import (
	"fmt"
	"net/netip"
	"os"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/service/speaker"
	"github.com/weirnet/weir/pkg/testutils/leaks"
	"github.com/weirnet/weir/speaker/bgp"
	"github.com/weirnet/weir/speaker/neighbor"
)

func TestMain(m *testing.M) { os.Exit(leaks.Check(m)) }

var (
	nodeAddress   = netip.MustParseAddr("198.19.0.2")
	onLinkAddress = netip.MustParseAddr("198.19.0.80")
	routedAddress = netip.MustParseAddr("192.0.2.80")
)

// gatewayScene is the speaker of n2, which is the only living candidate of one group.
type gatewayScene struct {
	*round
	group  *speaker.EgressGroup
	device *neighbor.Device
}

func (s gatewayScene) addRouter(state string) {
	peering := speaker.Peering{Peer: netip.MustParseAddr("198.19.0.254"), IPv4: true}
	s.routers = map[sessionKey]session{{}: {config: bgp.Config{Peering: peering}, state: bgp.State{Name: state, IPv4: true}}}
}

func TestAGatewayAnnouncesOnlyWhatItCanServe(t *testing.T) {
	for _, c := range []struct {
		name    string
		address netip.Addr
		change  func(gatewayScene)

		way     string // of the announcement; empty: there is none
		unfit   bool
		gateway string // empty: n2
		warning string
	}{
		{name: "an address in a device's network goes by L2", address: onLinkAddress, way: "L2"},
		{name: "another goes by BGP", address: routedAddress, change: func(s gatewayScene) { s.addRouter(bgp.Established) }, way: "BGP"},
		{name: "without a moving address, nothing is announced"},
		{
			name: "the first update of a session has the address, but other nodes are preferred", address: routedAddress,
			change: func(s gatewayScene) { s.addRouter("active") },
			way:    "BGP", unfit: true, warning: "no BGP session",
		},
		{
			name: "the agent has not written the rules", address: onLinkAddress,
			change: func(s gatewayScene) { s.group.Problem = "nft fails" },
			unfit:  true, warning: "nft fails",
		},
		{
			name: "the address's link is down", address: onLinkAddress,
			change: func(s gatewayScene) { s.device.Running = false; s.addRouter(bgp.Established) },
			unfit:  true, warning: "the link of 198.19.0.80 is down",
		},
		{
			name:   "the link of the node's own address is down",
			change: func(s gatewayScene) { s.device.Running = false; s.group.Sources = []netip.Addr{nodeAddress} },
			unfit:  true, warning: "the link of 198.19.0.2 is down",
		},
		{name: "the address is a node's", address: nodeAddress, unfit: true, warning: "belongs to the node n2"},
		{
			name: "the address was left on a device", address: onLinkAddress,
			change: func(s gatewayScene) { s.device.Addrs = append(s.device.Addrs, onLinkAddress) },
			way:    "L2", warning: "is on eth0",
		},
		{
			name: "a pool has the address", address: onLinkAddress,
			change: func(s gatewayScene) {
				s.Pools = map[string][]speaker.Range{"lan": {{From: onLinkAddress, To: onLinkAddress}}}
			},
			way: "L2", warning: "CiliumLoadBalancerIPPool lan",
		},
		{
			name: "a Service has the address", address: onLinkAddress,
			change: func(s gatewayScene) { s.Addresses[onLinkAddress] = &speaker.Address{Services: []string{"shop/web"}} },
			way:    "L2", warning: "the Service shop/web",
		},
		{
			name: "without the API server, it announces at once", address: onLinkAddress,
			change: func(s gatewayScene) { s.health.NoAPI = true },
			way:    "L2",
		},
		{
			name: "a node that is alone asks first", address: onLinkAddress,
			change:  func(s gatewayScene) { s.health.Alone = true },
			gateway: "none",
		},
		{
			name: "it then sends through the node that answers", address: routedAddress,
			change: func(s gatewayScene) {
				s.addRouter(bgp.Established)
				s.health.Alone = true
				s.rivals = map[speaker.Claim]*speaker.Rival{{Addr: routedAddress}: {Node: "n3", Standing: speaker.Standing{Company: true}}}
			},
			gateway: "n3",
		},
	} {
		t.Run(c.name, func(t *testing.T) {
			config := Config{Node: "n2"}
			groups := []speaker.EgressGroup{{Name: "group", Policy: "bank", Candidates: []string{"n2", "n3"}, Address: c.address}}
			p := peers{Config: config, devices: []neighbor.Device{{
				Name:     "eth0",
				Running:  true,
				Addrs:    []netip.Addr{nodeAddress},
				Networks: []netip.Prefix{netip.MustParsePrefix("198.19.0.0/24")},
			}}}
			objects := speaker.Plan{Nodes: map[string][]netip.Addr{"n2": {nodeAddress}}, Addresses: map[netip.Addr]*speaker.Address{}}
			r := newRound(objects, speaker.Served{Egress: groups})
			if c.change != nil {
				c.change(gatewayScene{r, &groups[0], &p.devices[0]})
			}

			p.describe(r, true)
			p.describeGateway(r)
			r.members = map[string]speaker.Member{"n2": r.own}
			(&gateways{Config: config}).sync(r)

			moving, announced := r.moving[c.address]
			require.Equal(t, c.way != "", announced)
			require.Equal(t, c.way == "L2", len(moving.devices) > 0)
			require.Equal(t, c.unfit, r.own.IsUnfit("group"))
			require.Equal(t, map[string]string{"": "n2", "none": "", "n3": "n3"}[c.gateway], r.gateways["group"])
			require.Contains(t, fmt.Sprint(r.problems), c.warning)
			require.Equal(t, c.warning == "", len(r.problems) == 0, r.problems)
		})
	}
}

func TestAServiceCannotTakeAnEgressAddress(t *testing.T) {
	objects := speaker.Plan{Addresses: map[netip.Addr]*speaker.Address{onLinkAddress: {Services: []string{"shop/web"}}}}
	r := newRound(objects, speaker.Served{
		Addresses: map[netip.Addr]string{onLinkAddress: ""},
		Egress:    []speaker.EgressGroup{{Policy: "bank", Address: onLinkAddress}},
	})

	const want = "it is the address of the egress policy bank"
	require.Equal(t, want, (&layer2{}).judge(r, onLinkAddress).Withheld)
	require.Equal(t, want, (&routers{}).withheld(r, bgp.Config{}, onLinkAddress))
}
