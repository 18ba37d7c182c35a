package k8s

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/policy/types"
	wtypes "github.com/weirnet/weir/pkg/types"
)

func TestAClosedFormKeepsServerNamesAndTheirAnnotation(t *testing.T) {
	rulesWith := func(value string) []types.Rule {
		_, ps := failClosed(t, `{apiVersion: cilium.io/v2, kind: CiliumNetworkPolicy, metadata: {name: p, namespace: a, annotations: {`+echAnnotation+`: `+value+`}},
  spec: {endpointSelector: {}, egress: [{toPorts: [{ports: [{port: "443"}], serverNames: [A.test.]}]}],
    egressDeny: [{toEntities: [world], toPorts: [{ports: [{port: "8443", protocol: TCP}], serverNames: [b.test]}]}]}}`)
		return ps[0].Rules
	}
	rules := rulesWith("deny")
	require.Len(t, rules, 2)
	require.Equal(t, "TLS a.test without ECH", rules[0].L7.String())
	require.Nil(t, rules[1].L7)
	require.Equal(t, []types.Port{{Proto: wtypes.ProtoTCP, Port: 8443}}, rules[1].Ports)
	require.Equal(t, rules[1:], rulesWith("refuse"), "an unknown value leaves the allow out")
}
