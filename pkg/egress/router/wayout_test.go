package router

import (
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/datapath/link"
	"github.com/weirnet/weir/pkg/egress/kernel"
	"github.com/weirnet/weir/pkg/health"
)

func movingPolicy(address string) string {
	return strings.Replace(policyText("p", toBank, "n1", "egressIP: "+address), "{name: p}", "{name: p, annotations: {weir.net/failover: address}}", 1)
}

func layoutOn(t *testing.T, h host, policy string) *layout {
	return newLayout(planOf(t, policy), settings.network(threeNodes, 1500, 0), func() (host, error) { return h, nil })
}

func TestTheAddressOfANodeDoesNotMove(t *testing.T) {
	own := layoutOf(t, planOf(t, movingPolicy("192.0.2.1")), nil)
	assert.Equal(t, "n1", own.exits[0].gateway)
	assert.Empty(t, own.failoverGroups(""))
	assert.Contains(t, own.exits[0].gaps()[0].Text, "has no failover")

	neighbours := layoutOf(t, planOf(t, movingPolicy("192.0.2.2")), nil)
	assert.Equal(t, "192.0.2.2 belongs to the node n2, and cannot move", neighbours.exits[0].pathProblem)
	assert.Empty(t, neighbours.state.Translations)
	assert.Empty(t, neighbours.state.Named)
}

func TestAMovingAddressTakesOnlyRepliesUnlessItIsTheNodes(t *testing.T) {
	for address, takesOnlyReplies := range map[string]bool{"192.0.2.1": false, "192.0.2.80": true, "192.0.2.81": true} {
		assert.Equal(t, takesOnlyReplies, layoutOf(t, planOf(t, movingPolicy(address)), nil).state.Translations[0].Moving, address)
	}
}

func TestAMovingAddressThatLeavesByAnotherDeviceIsAWarning(t *testing.T) {
	h, _ := twoLinks()
	h.addresses[2].Network = prefix("198.51.100.0/24")

	e := layoutOn(t, h, movingPolicy("198.51.100.80")).exits[0]
	assert.Empty(t, e.sourceProblem)
	require.Len(t, e.gaps(), 1)
	assert.Contains(t, e.gaps()[0].Text, "does not lead through eth1")
}

func TestAGatewayWithoutAnyRouteGivesWay(t *testing.T) {
	h, _ := twoLinks()
	h.deviceTo = func(netip.Addr) string { return "" }
	assert.Contains(t, layoutOn(t, h, movingPolicy("192.0.2.81")).failoverGroups("")[0].Problem, "no route")

	h.routesOf = func(link.Device) []kernel.DeviceRoute {
		return []kernel.DeviceRoute{{To: prefix("203.0.113.128/25")}}
	}
	assert.Empty(t, layoutOn(t, h, movingPolicy("192.0.2.81")).failoverGroups("")[0].Problem)
}

func TestAFormerGatewayLendsItsAddressToNoPod(t *testing.T) {
	l := layoutOf(t, planOf(t, policyText("p", toBank, "none", "egressIP: 198.51.100.1")), nil)
	assert.Empty(t, l.state.Translations)
	require.Len(t, l.state.Reserved, 1)
	assert.Equal(t, addr("198.51.100.1"), l.state.Reserved[0].Address)
}

func TestTheGatewayAddressOfThePodsIsNoEgressAddress(t *testing.T) {
	h, _ := twoLinks()
	h.holdsOnly = func(d link.Device) bool { return d.Name == "lo" }
	for _, a := range []netip.Addr{settings.Pools[0].Addr().Next(), addr("198.18.0.7"), addr("2001:db8:f::7")} {
		h.addresses = append(h.addresses, link.Address{Device: link.Device{Name: "lo"}, Addr: a})
	}

	l := layoutOn(t, h, policyText("p", toBank, "n1", `egressIP: "2001:db8:f::7"`))
	require.Len(t, l.exits[0].ways, 1)
	assert.Equal(t, addr("198.18.0.7"), l.exits[0].ways[0].Addr)
}

func TestTheSourceOfAPolicyWithoutEgressIP(t *testing.T) {
	const (
		public  = "198.51.100.2/24"
		further = "192.168.130.80/24"
		ofNode  = "192.168.130.2/24"
	)

	for name, c := range map[string]struct {
		uplink  []string // in the kernel's order
		gateway string   // further fields of the policy
		taken   string   // the egressIP of another policy
		want    string
		warns   bool
	}{
		"is the first address, although the Node object has another": {
			uplink: []string{public, ofNode}, want: "198.51.100.2", warns: true,
		},
		"is the first address of a network that also has the Node object's": {
			uplink: []string{further, ofNode}, want: "192.168.130.80", warns: true,
		},
		"is the first address of a named interface": {
			uplink: []string{public, ofNode}, gateway: "interface: eth0", want: "198.51.100.2", warns: true,
		},
		"is the first address of the device with an egressIP of IPv6": {
			uplink: []string{public, ofNode, "2001:db8::7/64"}, gateway: `egressIP: "2001:db8::7"`, want: "198.51.100.2", warns: true,
		},
		"is another policy's egressIP if all pods of the node share that": {
			uplink: []string{public, ofNode}, taken: "198.51.100.2", want: "198.51.100.2", warns: true,
		},
		"is not an egressIP that the gateway keeps from other pods": {
			uplink: []string{further, ofNode}, taken: "192.168.130.80", want: "192.168.130.2", warns: true,
		},
		"gets no warning if the Node object has the first address": {
			uplink: []string{ofNode, public}, want: "192.168.130.2",
		},
		"gets no warning if the Node object has no address of the device": {
			uplink: []string{public, further}, want: "198.51.100.2",
		},
		"gets no warning once the policy has an egressIP": {
			uplink: []string{public, ofNode}, gateway: "egressIP: 198.51.100.2", want: "198.51.100.2",
		},
	} {
		t.Run(name, func(t *testing.T) {
			h := hostWithUplink(c.uplink...)
			h.own = []netip.Addr{addr("192.168.130.2")}
			policies := []string{policyText("p", toBank, "n1", c.gateway)}
			if c.taken != "" {
				policies = append(policies, policyText("q", toBank, "n1", "egressIP: "+c.taken))
			}

			e := newLayout(planOf(t, policies...), settings.network(threeNodes, 1500, 0), func() (host, error) { return h, nil }).exits[0]
			require.NotEmpty(t, e.sources)
			assert.Equal(t, addr(c.want), e.sources[0])

			isAboutSource := func(w health.Warning) bool {
				return strings.Contains(w.Text, "no egressIP of IPv4 and leaves with "+c.want)
			}
			assert.Equal(t, c.warns, slices.ContainsFunc(e.gaps(), isAboutSource), "%v", e.gaps())
		})
	}
}

func TestANewerAddressOfIPv6DoesNotReplaceThatOfTheNodeObject(t *testing.T) {
	h := hostWithUplink("2001:db8::80/64", "2001:db8::1/64")
	h.own = []netip.Addr{addr("2001:db8::1")}

	assert.Equal(t, addr("2001:db8::1"), h.defaultSource("eth0", true).Addr)
}

// hostWithUplink returns a host whose only device has addresses with prefix lengths.
func hostWithUplink(addresses ...string) host {
	h, _ := twoLinks()
	h.addresses = nil
	for _, text := range addresses {
		p := netip.MustParsePrefix(text)
		h.addresses = append(h.addresses, link.Address{Device: link.Device{Name: "eth0"}, Addr: p.Addr(), Network: p.Masked()})
	}
	return h
}
