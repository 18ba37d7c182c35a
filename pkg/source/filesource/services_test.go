package filesource

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestAWrongIngressOrServicePortHoldsBackNoPolicy(t *testing.T) {
	const ingress = "apiVersion: networking.k8s.io/v1\nkind: Ingress\nmetadata: {name: i, namespace: x}\n"
	for text, field := range map[string]string{
		ingress + "spec: {rules: 7}":                                                                                        "spec.rules",
		ingress + "spec: {defaultBackend: {service: {name: a}}}":                                                            "spec.defaultBackend.service.port",
		ingress + "---\n" + ingress:                                                                                         "metadata.name",
		"apiVersion: networking.k8s.io/v1\nkind: Ingress":                                                                   "metadata.name",
		"apiVersion: extensions/v1beta1\nkind: Ingress\nmetadata: {name: i}":                                                "apiVersion",
		"apiVersion: v1\nkind: Service\nmetadata: {name: s}\nspec: {ports: [{port: 80, protocol: HTTP}]}":                   "spec.ports[0].protocol",
		"apiVersion: discovery.k8s.io/v1\nkind: EndpointSlice\nmetadata: {name: s}\naddressType: IPv4\nports: [{port: -1}]": "ports[0].port",
	} {
		s, repo, _, dir := newSource(t)
		put(t, dir, "all.yaml", denyAll+"---\n"+text+"\n")
		scan(t, s)
		require.Len(t, repo.policies, 1, text)
		require.Len(t, s.Problems(), 1, text)
		require.True(t, s.Problems()[0].Warning, text)
		require.Equal(t, field, s.Problems()[0].Field)

		put(t, dir, "all.yaml", denyAll+"---\n"+ingress)
		later(t, s)
		require.Empty(t, s.Problems(), text)
		_, ingresses := s.pipeline.Services()
		require.Empty(t, ingresses["x/i"].Problem)
	}
}
