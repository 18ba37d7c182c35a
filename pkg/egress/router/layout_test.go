package router

import (
	"fmt"
	"math/rand/v2"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/datapath/link"
	"github.com/weirnet/weir/pkg/egress/kernel"
	"github.com/weirnet/weir/pkg/egress/plan"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/node/cluster"
	"github.com/weirnet/weir/pkg/policy/k8s"
	"github.com/weirnet/weir/pkg/workload"
)

var (
	addr   = netip.MustParseAddr
	prefix = netip.MustParsePrefix

	settings = Settings{Node: "n1", Port: 8473, Pools: []netip.Prefix{prefix("10.0.1.0/24"), prefix("fd00:1::/64")}}
	somePod  = plan.Pod{Key: "shop/a", Node: "n1", Labels: labels.PodLabels(labels.Pod{Namespace: "shop"})}
	podAddr  = addr("10.0.1.5")
)

// node returns n1, which is local, or another one. It has the label name.
func node(number int, addresses ...string) cluster.Node {
	name := fmt.Sprint("n", number)
	n := cluster.Node{Node: &workload.Node{Name: name, Local: number == 1, Labels: map[string]string{"name": name}}}
	for _, text := range addresses {
		n.Addresses = append(n.Addresses, addr(text))
	}
	n.Paths = []cluster.Path{{Prefix: prefix(fmt.Sprintf("10.0.%d.0/24", number)), State: cluster.Routed}}
	return n
}

var threeNodes = []cluster.Node{node(1, "192.0.2.1"), node(2, "192.0.2.2"), node(3, "2001:db8::3")}

// twoLinks has its default routes through eth0.
func twoLinks() (host, error) {
	h := host{
		deviceTo:    func(netip.Addr) string { return "eth0" },
		ruledDevice: func(_, _ netip.Addr) string { return "" },
		sourceTo:    func(netip.Addr) netip.Addr { return addr("192.0.2.1") },
		routesOf:    func(link.Device) []kernel.DeviceRoute { return nil },
		holdsOnly:   func(link.Device) bool { return false },
	}
	for _, words := range [][2]string{{"eth0", "192.0.2.1"}, {"eth0", "192.0.2.80"}, {"eth1", "198.51.100.1"}, {"eth0", "2001:db8::1"}} {
		h.addresses = append(h.addresses, link.Address{Device: link.Device{Name: words[0]}, Addr: addr(words[1])})
	}
	return h, nil
}

// policyText selects all pods. gateway has further fields of egressGateway.
func policyText(name, cidrs, node, gateway string) string {
	return fmt.Sprintf(`{apiVersion: cilium.io/v2, kind: CiliumEgressGatewayPolicy, metadata: {name: %s}, spec: {selectors: [{podSelector: {}}], %s,
  egressGateway: {nodeSelector: {matchLabels: {name: %s}}, %s}}}`, name, cidrs, node, gateway)
}

func planOf(t *testing.T, policies ...string) *plan.Plan {
	objects, err := k8s.Decode([]byte(strings.Join(policies, "\n---\n")), "")
	require.NoError(t, err)
	translated, err := k8s.TranslateAll(objects, k8s.Options{})
	require.NoError(t, err)

	var rows []*workload.Node
	for _, n := range threeNodes {
		rows = append(rows, n.Node)
	}
	return plan.New(translated, rows)
}

// layoutOf has one pod.
func layoutOf(t *testing.T, p *plan.Plan, former *kernel.Former) *layout {
	l := newLayout(p, settings.network(threeNodes, 1500, 0), twoLinks)
	l.chooseGateways(nil)
	require.NoError(t, l.place([]localPod{{addresses: []netip.Addr{podAddr}, exits: p.ExitsOf(somePod), former: former}}))
	return l
}

func TestDisjointRoutesAgreeWithThePlan(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	prefixes := func() string {
		var texts []string
		for range 1 + random.IntN(3) {
			texts = append(texts, netip.PrefixFrom(netip.AddrFrom4([4]byte{203, 0, 113, byte(random.IntN(256))}), 24+random.IntN(5)).Masked().String())
		}
		return "[" + strings.Join(texts, ", ") + "]"
	}

	for range 100 {
		var policies []string
		for i := range 3 {
			policies = append(policies, policyText(fmt.Sprint("p", i), "destinationCIDRs: "+prefixes()+", excludedCIDRs: "+prefixes(), "n2", ""))
		}
		p := planOf(t, policies...)
		routes := layoutOf(t, p, nil).groups[podAddr].Routes

		for last := 0; last < 256; last += 16 {
			to := netip.AddrFrom4([4]byte{203, 0, 113, byte(last)})
			var got, want []string
			for _, r := range routes {
				if r.Destinations.Contains(to) {
					got = append(got, r.Exit)
				}
			}
			if e := p.Lookup(somePod, to); e != nil {
				want = append(want, e.ID())
			}
			require.Equal(t, want, got, "%s in %v", to, policies)
		}
	}
}

func TestTheSourcesOfAGateway(t *testing.T) {
	const both = `destinationCIDRs: [0.0.0.0/0, "::/0"]`
	for _, c := range []struct{ name, gateway, sources, problem string }{
		{name: "the default route", sources: "[192.0.2.1 2001:db8::1]"},
		{name: "an address, and its device for the other family", gateway: "egressIP: 192.0.2.80", sources: "[192.0.2.80 2001:db8::1]"},
		{name: "a missing address", gateway: "egressIP: 192.0.2.81", sources: "[]", problem: "no device has the address 192.0.2.81"},
		{name: "an address without the route", gateway: "egressIP: 198.51.100.1", sources: "[198.51.100.1]", problem: "the route to 0.0.0.0/0 does not lead through eth1"},
		{name: "an interface", gateway: "interface: eth0", sources: "[192.0.2.1 2001:db8::1]"},
		{name: "an interface without the route", gateway: "interface: eth1", sources: "[198.51.100.1]", problem: "the route to 0.0.0.0/0 does not lead through eth1"},
		{name: "a missing interface", gateway: "interface: eth2", sources: "[]", problem: "there is no device eth2 with an IPv4 address"},
	} {
		t.Run(c.name, func(t *testing.T) {
			e := layoutOf(t, planOf(t, policyText("p", both, "n1", c.gateway)), nil).exits[0]
			assert.Equal(t, c.sources, fmt.Sprint(e.sources))
			assert.Equal(t, c.problem, e.sourceProblem)
		})
	}
}

func TestADeviceWithoutAFamilyIsAProblem(t *testing.T) {
	e := layoutOf(t, planOf(t, policyText("p", `destinationCIDRs: ["::/0"]`, "n1", "interface: eth1")), nil).exits[0]
	assert.Equal(t, "there is no device eth1 with an IPv6 address", e.sourceProblem)
}

func TestTheNodesOwnAddressCannotBeReserved(t *testing.T) {
	further := layoutOf(t, planOf(t, policyText("p", toBank, "n1", "egressIP: 192.0.2.80")), nil)
	assert.Len(t, further.state.Reserved, 1)
	assert.Empty(t, further.exits[0].gaps())

	own := layoutOf(t, planOf(t, policyText("p", toBank, "n1", "egressIP: 192.0.2.1")), nil)
	assert.Empty(t, own.state.Reserved)
	assert.Contains(t, fmt.Sprint(own.exits[0].gaps()), "its other pods may leave with it too")
}

const toBank = "destinationCIDRs: [203.0.113.0/24]"

func TestTheWayToAGateway(t *testing.T) {
	for _, c := range []struct {
		node, warning string
		want          kernel.Route
	}{
		{node: "n1", want: kernel.Route{Own: true}},
		{node: "n2", want: kernel.Route{Path: kernel.Path{Local: addr("192.0.2.1"), Remote: addr("192.0.2.2")}}},
		{node: "n3", warning: "no addresses of the same family"},
		{node: "n4", warning: "no node matches"},
	} {
		l := layoutOf(t, planOf(t, policyText("p", toBank, c.node, "")), nil)
		got := l.groups[podAddr].Routes[0]
		assert.Equal(t, c.want, kernel.Route{Path: got.Path, Own: got.Own}, c.node)

		warnings := (&outcome{layout: l}).warnings()
		if c.warning == "" {
			assert.Empty(t, warnings)
		} else if assert.Len(t, warnings, 1) {
			assert.Contains(t, warnings[0].Text, c.warning)
		}
	}
}

func TestOnlyAnotherGatewayKeepsTheTable(t *testing.T) {
	table := func(cidrs, node, gateway string) int {
		return layoutOf(t, planOf(t, policyText("p", cidrs, node, gateway)), nil).groups[podAddr].Table()
	}
	usual := table(toBank, "n2", "")
	assert.Equal(t, usual, table(toBank, "n1", ""))
	assert.NotEqual(t, usual, table(toBank, "n2", "egressIP: 192.0.2.80"))
	assert.NotEqual(t, usual, table(toBank+", excludedCIDRs: [203.0.113.1/32]", "n2", ""))
}

func TestALostPolicyClosesItsFormerDestinations(t *testing.T) {
	wide := policyText("wide", "destinationCIDRs: [203.0.0.0/16]", "n2", "")
	both := planOf(t, wide, policyText("bank", toBank, "n2", "egressIP: 192.0.2.80"))
	before := layoutOf(t, both, nil).groups[podAddr]
	former := &kernel.Former{Table: before.Table(), Destinations: []netip.Prefix{prefix("203.0.0.0/16")}}

	assert.Equal(t, before, layoutOf(t, both, former).groups[podAddr], "another object is lost")
	r := layoutOf(t, planOf(t, wide), former).groups[podAddr].Lookup(addr("203.0.113.1"))
	require.NotNil(t, r)
	assert.Equal(t, kernel.Route{}, kernel.Route{Path: r.Path, Own: r.Own})
}

func TestTheNetworkOfANode(t *testing.T) {
	behindNAT := node(2, "198.51.100.2", "192.0.2.2")
	behindNAT.External = behindNAT.Addresses[:1]
	greedy := node(4, "192.0.2.4")
	greedy.Paths[0] = cluster.Path{Prefix: prefix("0.0.0.0/1"), State: cluster.Refused}

	ofPeer := node(6, "192.0.2.6")
	ofPeer.Cluster = "west"

	n := settings.network([]cluster.Node{threeNodes[0], behindNAT, greedy, ofPeer}, 1500, 0)
	assert.Equal(t, "[192.0.2.1 192.0.2.2 192.0.2.4 198.51.100.2]", fmt.Sprint(n.Nodes))
	assert.Equal(t, map[netip.Prefix]kernel.Path{prefix("10.0.2.0/24"): {Local: addr("192.0.2.1"), Remote: addr("192.0.2.2")}}, n.Returns)
	assert.Equal(t, "[10.0.1.0/24 10.0.2.0/24 10.0.6.0/24 192.0.2.1/32 192.0.2.2/32 192.0.2.4/32 192.0.2.6/32 198.51.100.2/32 fd00:1::/64]", fmt.Sprint(n.Inside.Prefixes()))
	assert.Equal(t, 1450, n.MTU)

	overIPv6 := []cluster.Node{node(1, "2001:db8::1"), node(2, "2001:db8::2")}
	assert.Equal(t, 1430, settings.network(overIPv6, 1500, 0).MTU)
	assert.Equal(t, 1350, settings.network(overIPv6, 1500, 1350).MTU)
	assert.Equal(t, 1280, settings.network(overIPv6, 1300, 0).MTU)
}

func TestOnlyLastingSilenceIsAWarning(t *testing.T) {
	var w trafficWatch
	now := time.Now()
	after := func(d time.Duration, n2 kernel.Exchange) int {
		now = now.Add(d)
		healthy := kernel.Exchange{SYNs: n2.SYNs, Replies: n2.SYNs}
		w.note(kernel.Traffic{Links: map[kernel.Link]kernel.Exchange{{Gateway: "n2", IPv6: true}: n2, {Gateway: "n2"}: healthy, {Gateway: "n3"}: healthy}}, now)
		return len(w.warnings(8473, now))
	}

	assert.Zero(t, after(0, kernel.Exchange{SYNs: 100}), "the last agent has counted them")
	assert.Zero(t, after(3*time.Second, kernel.Exchange{SYNs: 101}))
	assert.Zero(t, after(3*time.Second, kernel.Exchange{SYNs: 102}), "a failover takes so long")
	assert.Equal(t, 1, after(3*time.Second, kernel.Exchange{SYNs: 103}))
	assert.Equal(t, 1, after(30*time.Second, kernel.Exchange{SYNs: 103}), "TCP backs off")
	assert.Zero(t, after(3*time.Second, kernel.Exchange{SYNs: 104, Replies: 1}))
}

func TestAVPNThatOverridesTheDefaultRouteCarriesAllDestinations(t *testing.T) {
	h, _ := twoLinks()
	h.deviceTo = func(a netip.Addr) string {
		if a.IsUnspecified() {
			return "eth0"
		}
		return "tun0"
	}

	for _, text := range []string{"0.0.0.0/0", "0.0.0.0/1", "::/0"} {
		w := wayOut{bound: true, destinations: []netip.Prefix{prefix(text)}}
		w.Device.Name = "tun0"
		require.Zero(t, h.steerToDevice(w, false, nil))
		w.Device.Name = "eth0"
		require.Equal(t, prefix(text), h.steerToDevice(w, false, nil))
	}
}
