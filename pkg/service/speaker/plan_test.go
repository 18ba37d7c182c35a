package speaker

import (
	"encoding/json"
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"sigs.k8s.io/yaml"

	"github.com/weirnet/weir/pkg/service/lbconfig"
)

const workloads = `
nodes:
- {metadata: {name: n1}, status: {addresses: [{type: InternalIP, address: 192.0.2.1}]}}
- {metadata: {name: n2, labels: {edge: ""}}, status: {addresses: [{type: InternalIP, address: 192.0.2.2}]}}
services:
- {metadata: {name: plain}, spec: {externalIPs: [192.0.2.2, 192.0.2.90]}, status: {loadBalancer: {ingress: [{ip: 192.0.2.80}, {ip: "2001:db8::80"}]}}}
- {metadata: {name: local}, spec: {externalTrafficPolicy: Local}, status: {loadBalancer: {ingress: [{ip: 192.0.2.81}]}}}
- {metadata: {name: empty}, spec: {externalTrafficPolicy: Local}, status: {loadBalancer: {ingress: [{ip: 192.0.2.81}, {ip: 192.0.2.82}]}}}
- {metadata: {name: foreign}, spec: {loadBalancerClass: other}, status: {loadBalancer: {ingress: [{ip: 192.0.2.83}]}}}
slices:
- {metadata: {labels: {kubernetes.io/service-name: local}}, addressType: IPv4, endpoints: [{nodeName: n1, conditions: {ready: false}}, {nodeName: n2}]}`

// planOf takes the specs in the order of lbconfig.Kinds, without the pool. Each object is called "a".
func planOf(t *testing.T, specs ...string) Plan {
	var c lbconfig.Cluster
	require.NoError(t, yaml.Unmarshal([]byte(workloads), &c))
	for i, spec := range specs {
		var o lbconfig.Object
		require.NoError(t, yaml.Unmarshal([]byte("{metadata: {name: a}, spec: {"+spec+"}}"), &o))
		c.Objects = append(c.Objects, lbconfig.Kinds[1+i].Resolve(o, ""))
	}
	p := MakePlan(c, "n1")
	require.Empty(t, p.Warnings)
	text, err := json.Marshal(p)
	require.NoError(t, err)
	var stored Plan
	require.NoError(t, json.Unmarshal(text, &stored))
	require.Equal(t, p, stored)
	return p
}

func address(last byte) netip.Addr { return netip.AddrFrom4([4]byte{192, 0, 2, last}) }

func TestOnlyASelectedNodeThatCanServeOwnsAnAddress(t *testing.T) {
	both := map[string]Member{"n1": {Serving: true}, "n2": {Serving: true}}
	p := planOf(t, `loadBalancerIPs: true, externalIPs: true, nodeSelector: {matchLabels: {edge: ""}}`)
	for last, want := range map[byte]string{80: "n2", 81: "n2", 90: "n2", 2: "", 82: "", 83: ""} {
		require.Equal(t, want, p.Owner(address(last), both), last)
	}
	p = planOf(t, "loadBalancerIPs: true")
	require.Empty(t, p.Owner(address(90), both))
	require.Empty(t, p.Owner(address(81), map[string]Member{"n1": {Serving: true}}))
}

func TestAnImpairedMemberRanksLastOrNotAtAll(t *testing.T) {
	p := planOf(t, "loadBalancerIPs: true")
	for _, c := range []struct {
		Member
		lastResort bool
	}{
		{Member{}, false}, {Member{Serving: true, NoDevice: []uint32{PolicyID("a")}}, false},
		{Member{Serving: true, Avoid: true}, true}, {Member{Serving: true, Unplugged: []netip.Prefix{netip.PrefixFrom(address(0), 24)}}, true},
	} {
		for impaired, other := range map[string]string{"n1": "n2", "n2": "n1"} {
			require.Equal(t, other, p.Owner(address(80), map[string]Member{impaired: c.Member, other: {Serving: true}}))
			require.Equal(t, c.lastResort, p.Owner(address(80), map[string]Member{impaired: c.Member}) != "")
		}
	}
}

func TestAnOutageOfAllIsNoLag(t *testing.T) {
	var lag Lag
	at := func(second int64, own, other bool) bool {
		return lag.TooLong(time.Unix(second, 0), own, other)
	}
	require.Equal(t, []bool{false, false, false, true, false}, []bool{at(0, false, true), at(600, false, false), at(610, false, true), at(661, false, true), at(662, true, true)})
}

func TestAnAdvertisementSelectsByKindFamilyAndLabels(t *testing.T) {
	for fields, want := range map[string]string{
		"service: {addresses: [LoadBalancerIP]}":                                                               "[]",
		"service: {addresses: [LoadBalancerIP]}, selector: {}":                                                 "[192.0.2.80 192.0.2.81 192.0.2.82]",
		"service: {addresses: [LoadBalancerIP]}, selector: {matchLabels: {io.kubernetes.service.name: plain}}": "[192.0.2.80]",
	} {
		p := planOf(t, "", "bgpInstances: [{localASN: 1, peers: [{peerAddress: 192.0.2.254, peerConfigRef: {name: a}}]}]",
			"families: [{afi: ipv4, safi: unicast, advertisements: {}}, {afi: ipv6, safi: unicast}]", "advertisements: [{advertisementType: Service, "+fields+"}]")
		require.Equal(t, want, fmt.Sprint(p.Sessions[0].Addresses), fields)
	}
}

func TestTerminatingBackendsKeepALocalAddressUntilOneIsReady(t *testing.T) {
	const (
		ready       = "{nodeName: n2}"
		terminating = "{nodeName: n1, conditions: {ready: false, serving: true, terminating: true}}"
		ended       = "{nodeName: n1, conditions: {ready: false, serving: false, terminating: true}}"
	)
	for name, c := range map[string]struct {
		endpoints string
		want      []string
	}{
		"the last backend terminates": {terminating, []string{"n1"}},
		"another is ready":            {terminating + ", " + ready, []string{"n2"}},
		"it serves no longer":         {ended, nil},
	} {
		var cluster lbconfig.Cluster
		text := strings.Replace(workloads, "{nodeName: n1, conditions: {ready: false}}, {nodeName: n2}", c.endpoints, 1)
		require.NoError(t, yaml.Unmarshal([]byte(text), &cluster))

		a := MakePlan(cluster, "n1").Addresses[address(81)]
		require.Equal(t, c.want, a.Only, name)
		require.Equal(t, c.want == nil, a.Withheld != "", name)
		require.Equal(t, c.want == nil, a.NoBackend, name)
	}
}
