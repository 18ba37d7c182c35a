package install

import (
	"testing"

	"github.com/stretchr/testify/require"
	"sigs.k8s.io/yaml"

	"github.com/weirnet/weir/offline/migration"
	"github.com/weirnet/weir/pkg/service/lbconfig"
)

func TestOneValueStartsPoolsAndSpeakers(t *testing.T) {
	require.NotRegexp(t, "speaker|load-balancer|ippools", mustRender(t, "loadBalancer: null"))
	on := mustRender(t, "loadBalancer: {enabled: true}")
	require.Equal(t, on, mustRender(t, "loadBalancer: {enabled: true, bgpSecrets: null, gossipPort: null, probeInterval: null, resources: null}"), "as with --reuse-values")
	for _, want := range []string{"speaker: true", "- --load-balancer", "- weir-speaker"} {
		require.Contains(t, on, want)
	}
	for _, kind := range lbconfig.Kinds {
		require.Contains(t, on, kind.Resource+"/status")
	}
}

func TestTheChartRefusesIngressPodsWithoutANamespace(t *testing.T) {
	agentConfig(t, "agent: {settings: {ingress-pods: [edge/app.kubernetes.io/name=proxy+a=b, other/a=b]}}")
	out, err := render(t, "agent: {settings: {ingress-pods: [app.kubernetes.io/name=proxy]}}")
	require.Error(t, err)
	require.Contains(t, out, "ingress-pods")
}

func TestChartAndAgentAcceptTheValuesOfAMigration(t *testing.T) {
	for _, text := range []string{"{}", "cni: {chainingMode: aws-cni}",
		"{kubeProxyReplacement: true, k8sServiceHost: localhost, routingMode: native, ipv4NativeRoutingCIDR: 10.0.0.0/8, loadBalancer: {mode: dsr}}",
		`{kubeProxyReplacement: true, k8sServiceHost: localhost, k8sServicePort: "7445", routingMode: native, MTU: 9000, ipam: {mode: kubernetes},
  cluster: {name: home}, ipv4NativeRoutingCIDR: 10.0.0.0/8, ipv6: {enabled: true}, enableIPv6Masquerade: false, l2announcements: {enabled: true},
  cni: {exclusive: false, binPath: /var/cni}, hostFirewall: {enabled: true}, policyEnforcementMode: always, prometheus: {enabled: true},
  hubble: {relay: {enabled: true}, metrics: {enabled: [drop]}}}`,
	} {
		cilium := migration.Release{File: "values.yaml"}
		require.NoError(t, yaml.Unmarshal([]byte(text), &cilium.Values))
		values, err := yaml.Marshal(migration.Check(migration.Input{CiliumValues: &cilium}).Values)
		require.NoError(t, err)
		agentConfig(t, string(values))
	}
}
