package migration

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/policy/k8s"
)

func TestWhatCiliumIgnoresAndWeirObeysNeedsAStep(t *testing.T) {
	const (
		service = "{apiVersion: v1, kind: Service, metadata: {name: a}, spec: {loadBalancerSourceRanges: [192.0.2.0/24], internalTrafficPolicy: Local}}"
		plain   = "{apiVersion: v1, kind: Service, metadata: {name: a}, spec: {internalTrafficPolicy: Cluster}}"
		policy  = "{apiVersion: policy.networking.k8s.io/v1alpha2, kind: ClusterNetworkPolicy, metadata: {name: a}, " +
			"spec: {tier: Admin, priority: 1, subject: {namespaces: {}}, ingress: [{action: Deny, from: [{namespaces: {}}]}]}}"
	)
	for _, c := range []struct{ settings, object, want string }{
		{"", service, ""},
		{"enable-svc-source-range-check: 'false'", service, "ignore loadBalancerSourceRanges"},
		{"enable-internal-traffic-policy: 'false'", service, "ignore internalTrafficPolicy"},
		{"enable-svc-source-range-check: 'false', enable-internal-traffic-policy: 'false'", plain, ""},
		{"", policy, "ignore the policy"},
		{"enable-k8s-cluster-network-policy: 'false'", policy, "ignore the policy"},
		{"enable-k8s-cluster-network-policy: 'true'", policy, ""},
	} {
		config := "{apiVersion: v1, kind: ConfigMap, metadata: {name: cilium-config}, data: {ipam: kubernetes, " + c.settings + "}}"
		documents, err := k8s.Split([]byte(config+"\n---\n"+c.object), "a.yaml")
		require.NoError(t, err)

		var obstacles string
		for _, f := range Check(Input{Documents: documents}).Findings {
			if f.Class != Works && f.Class != Tuning {
				obstacles += f.Text
			}
		}
		require.Contains(t, obstacles, c.want, c.settings)
		require.Equal(t, c.want == "", obstacles == "", obstacles)
	}
}
