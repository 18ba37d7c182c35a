package cluster

import (
	"net/netip"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/weirnet/weir/pkg/workload"
)

func TestPodCIDRsAreAdvisedOnlyForARangeOfThePluginsOwn(t *testing.T) {
	const region = "topology.kubernetes.io/region"
	for _, c := range []struct {
		name, pod string
		node      workload.Node
		shared    bool
	}{
		{"the network of the nodes", "10.0.200.7", workload.Node{}, true},
		{"the same with IPv6", "2001:db8:0:ff::7", workload.Node{}, true},
		{"a cloud's subnet without nodes", "100.64.0.7", workload.Node{Labels: map[string]string{region: "r"}}, true},
		{"Azure's overlay", "10.244.0.7", workload.Node{Labels: map[string]string{region: "r", "kubernetes.azure.com/podnetwork-type": "overlay"}}, false},
		{"Calico's tunnel in a cloud", "192.168.0.7", workload.Node{Labels: map[string]string{region: "r"}, Tunnels: make([]netip.Addr, 1)}, false},
		{"a routed pool outside clouds", "192.168.0.7", workload.Node{}, false},
	} {
		c.node.Addresses = []netip.Addr{netip.MustParseAddr("2001:db8::5"), netip.MustParseAddr("10.0.1.5")}
		rows := []*workload.Node{&c.node}
		assert.Equal(t, c.shared, hostAddressesOf(rows).mayShareRange(netip.MustParseAddr(c.pod), rows), c.name)
	}
}

func TestAListedGatewayMakesNoRangeShared(t *testing.T) {
	prefixes := []netip.Prefix{netip.MustParsePrefix("10.244.1.0/24")}
	hosts := hostAddressesOf([]*workload.Node{{Addresses: []netip.Addr{netip.MustParseAddr("10.244.1.1")}, PodCIDRs: prefixes}})
	used, warnings := hosts.checkPodCIDRs(prefixes)
	assert.Equal(t, prefixes, used)
	assert.Empty(t, warnings)
}
