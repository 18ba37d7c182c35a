package lbconfig

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
	"sigs.k8s.io/yaml"
)

var refusals = []struct {
	kind       int
	spec, want string
}{
	{0, "blocks: [{cidr: 192.0.2.0/24, weight: 1}]", "spec.blocks[0].weight: not supported"},
	{0, "blocks: [{start: 192.0.2.9, stop: 192.0.2.1}]", "spec.blocks[0]"},
	{0, "blocks: [{stop: 192.0.2.1}]", "spec.blocks[0]"},
	{0, "blocks: [{cidr: 0.0.0.0/0}]", "unicast"},
	{0, "allowFirstLastIPs: false", "allowFirstLastIPs"},
	{0, "serviceSelector: {matchLabel: {a: b}}", "spec.serviceSelector.matchLabel:"},
	{1, `interfaces: ["("]`, "spec.interfaces[0]"},
	{1, "nodeSelector: {matchExpressions: [{key: a, operator: Is}]}", "spec.nodeSelector"},
	{2, "bgpInstances: [{name: a}]", "localASN"},
	{2, "bgpInstances: [{localASN: 1, peers: [{peerAddress: router}]}]", "peers[0].peerAddress"},
	{2, "bgpInstances: [{localASN: 1, peers: [{autoDiscovery: {mode: DefaultGateway}}]}]", "autoDiscovery"},
	{3, "authSecretRef: ../key", "authSecretRef"},
	{3, "timers: {holdTimeSeconds: 9, keepAliveTimeSeconds: 10}", "holdTimeSeconds"},
	{3, "families: [{afi: l2vpn, safi: evpn}]", "families[0]"},
	{4, "advertisements: [{advertisementType: CiliumPodIPPool}]", "CiliumPodIPPool"},
	{4, "advertisements: [{advertisementType: PodCIDR, attributes: {}}]", "advertisements[0].attributes"},
}

func asJSON(t testing.TB, text string) []byte {
	out, err := yaml.YAMLToJSON([]byte(text))
	require.NoError(t, err)
	return out
}

func TestARefusalNamesTheField(t *testing.T) {
	for _, c := range refusals {
		_, err := Kinds[c.kind].Parse(asJSON(t, c.spec))
		require.ErrorContains(t, err, c.want)
	}
}

func TestOnlyLargerPrefixesLoseTheirFirstAndLastAddress(t *testing.T) {
	spec, err := Kinds[0].Parse(asJSON(t, `{allowFirstLastIPs: "No", blocks: [{cidr: 192.0.2.1/29}, {cidr: 192.0.2.8/31}, {start: 192.0.2.16, stop: 192.0.2.19}, {start: "2001:db8::1"}]}`))
	require.NoError(t, err)
	require.Equal(t, "[192.0.2.1-192.0.2.6 192.0.2.8-192.0.2.9 192.0.2.16-192.0.2.19 2001:db8::1-2001:db8::1]", fmt.Sprint(spec.(*Pool).Ranges))
}

func TestTheLastGoodVersionStaysWithItsObject(t *testing.T) {
	const stored = `{"version":1,"uid":"a","spec":{"externalIPs":true}}`
	o := Object{Spec: asJSON(t, "externalIPs: true")}
	o.UID = "a"
	good := Kinds[1].Resolve(o, "")
	require.Equal(t, stored, good.LastGood)

	o.Spec = asJSON(t, "clusterIPs: true")
	require.Nil(t, Kinds[1].Resolve(o, "").InForce)
	require.Equal(t, good.InForce, Kinds[1].Resolve(o, stored).InForce)
	o.Annotations = map[string]string{LastGoodAnnotation: stored}
	require.Equal(t, good.InForce, Kinds[1].Resolve(o, "").InForce)
	o.UID = "copy"
	require.Nil(t, Kinds[1].Resolve(o, "").InForce)
}

func FuzzASpecIsEitherInForceOrRefused(f *testing.F) {
	for _, c := range refusals {
		f.Add(asJSON(f, c.spec))
	}
	f.Fuzz(func(t *testing.T, text []byte) {
		for _, k := range Kinds {
			r := k.Resolve(Object{Spec: text}, "")
			require.Equal(t, r.Problem == "", r.InForce != nil)
			require.Equal(t, r.LastGood, k.Resolve(Object{Spec: []byte("[]")}, r.LastGood).LastGood)
		}
	})
}
