package checks

import (
	"maps"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/policy/otherengine"
)

func awsNode(mode string) string {
	return daemonSet("aws-node", "args: [--enable-network-policy=true], env: [{name: NETWORK_POLICY_ENFORCING_MODE, value: '"+mode+"'}]", "")
}

func TestTheSecondEngineIsFoundAsTheCheckFindsIt(t *testing.T) {
	const weir = "{spec: {template: {metadata: {labels: {app.kubernetes.io/name: weir}}}}, status: {desiredNumberScheduled: 1}},"
	router := daemonSet("kube-router", "", "")
	calicoNode := daemonSet("calico-node", "", "")

	for _, c := range []struct {
		name    string
		objects objects
		want    otherengine.Engine
	}{
		{"a plugin that is not known", nil, otherengine.Engine{}},
		{"flannel", objects{"daemonsets": daemonSet("kube-flannel", "", "")}, otherengine.Engine{IsAbsent: true}},
		{"Cilium, which reads Weir's kinds", objects{"daemonsets": daemonSet("cilium-agent", "", "")}, otherengine.Engine{IsAbsent: true}},
		{"k3s", k3sWith(""), otherengine.Engine{Name: "the policy controller of k3s"}},
		{"k3s without its controller", k3sWith(`,"--disable-network-policy"`), otherengine.Engine{IsAbsent: true}},
		{"Calico", objects{"daemonsets": calicoNode}, otherengine.Engine{Name: "Calico"}},
		{"Calico with its own kinds", objects{"daemonsets": calicoNode, "globalnetworkpolicies": "{}"}, otherengine.Engine{Name: "Calico", HasCalicoPolicies: true}},
		{"a chained Weir", objects{"daemonsets": router + weir, "weir": "data: {weir.yaml: 'chained: true'}"}, otherengine.Engine{Name: "kube-router"}},
		{"Weir's settings are hidden", objects{"daemonsets": router + weir, "weir": forbidden}, otherengine.Engine{
			Name:   "kube-router",
			Doubts: []string{"not read: whether Weir is chained (forbidden); verdicts assume so, and include those of kube-router"},
		}},
		{"EKS", objects{"daemonsets": awsNode("standard")}, otherengine.Engine{Name: aws}},
		{"EKS in strict mode", objects{"daemonsets": awsNode("strict")}, otherengine.Engine{Name: aws, Doubts: []string{strictMode}}},
		{"EKS with its own kinds", objects{"daemonsets": awsNode(""), "applicationnetworkpolicies": "{}"}, otherengine.Engine{Name: aws, HasEKSPolicies: true}},
		{"Weir is the plugin", objects{"daemonsets": router + weir, "weir": "data: {weir.yaml: 'routing: vxlan'}"}, otherengine.Engine{IsAbsent: true}},
	} {
		t.Run(c.name, func(t *testing.T) {
			all := objects{"version": "gitVersion: v1.34.0", "nodes": forbidden}
			maps.Copy(all, c.objects)

			found, err := FindEngine(t.Context(), all)
			require.NoError(t, err)
			require.Equal(t, c.want, found)
		})
	}
}

func TestTheImageTellsWhichTiersAnEngineEnforces(t *testing.T) {
	calicoNode := func(image string) string { return daemonSet("calico-node", "image: '"+image+"'", "") }
	reference := func(tag string) string { return daemonSet("kube-network-policies", "image: 'knp:"+tag+"'", "") }

	for _, c := range []struct {
		name, daemonSets string
		kinds            []string
		isDoubtful       bool
	}{
		{name: "Calico 3.28", daemonSets: calicoNode("calico/node:v3.28.5")},
		{name: "Calico 3.29", daemonSets: calicoNode("mirror:5000/calico/node:v3.29.0"), kinds: []string{adminKind}},
		{name: "Calico 3.31", daemonSets: calicoNode("calico/node:v3.31.2@sha256:12"), kinds: []string{adminKind, baselineKind}},
		{name: "Calico of RKE2", daemonSets: calicoNode("rancher/hardened-calico:v3.32.1-build20260601"), kinds: []string{clusterKind}},
		{name: "Calico without a tag", daemonSets: calicoNode("calico/node@sha256:12"), isDoubtful: true},
		{name: "the standard kube-network-policies", daemonSets: reference("v1.0.0")},
		{name: "its image for the older kinds", daemonSets: reference("v1.0.0-npa-v1alpha1"), kinds: []string{adminKind, baselineKind}},
		{name: "its image for the newer kind", daemonSets: reference("v1.0.0-npa-v1alpha2"), kinds: []string{clusterKind}},
		{name: "two engines that differ", daemonSets: calicoNode("calico/node:v3.32.1") + reference("v1.0.0"), isDoubtful: true},
	} {
		t.Run(c.name, func(t *testing.T) {
			found, err := FindEngine(t.Context(), objects{"daemonsets": c.daemonSets, "clusternetworkpolicies": "{}"})
			require.NoError(t, err)
			require.Equal(t, c.kinds, found.Kinds)
			require.Equal(t, c.isDoubtful, len(found.Doubts) > 0)
		})
	}
}

func TestAnEngineIsNotAbsentBecauseItCannotBeSeen(t *testing.T) {
	found, err := FindEngine(t.Context(), objects{"daemonsets": forbidden})
	require.ErrorContains(t, err, "cannot list DaemonSets")
	require.Zero(t, found)
}
