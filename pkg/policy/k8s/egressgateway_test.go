package k8s

import (
	"encoding/json"
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v3"
)

// gatewayJSON returns a valid egress policy in which some fields of the spec are replaced.
func gatewayJSON(t *testing.T, annotations, changes string) []byte {
	const valid = `{selectors: [{podSelector: {}}], destinationCIDRs: [203.0.113.0/24], egressGateway: {nodeSelector: {}}}`
	var spec, given fields
	require.NoError(t, yaml.Unmarshal([]byte(valid), &spec))
	require.NoError(t, yaml.Unmarshal([]byte("{"+changes+"}"), &spec))
	require.NoError(t, yaml.Unmarshal([]byte("{"+annotations+"}"), &given))

	metadata := fields{"name": "bank", "annotations": given}
	text, err := json.Marshal(fields{"apiVersion": "cilium.io/v2", "kind": "CiliumEgressGatewayPolicy", "metadata": metadata, "spec": spec})
	require.NoError(t, err)
	return text
}

func TestAWrongEgressPolicyIsRefusedWithItsFieldAndClosed(t *testing.T) {
	const (
		itsOwn  = "[203.0.113.0/24]"
		all     = "[0.0.0.0/0 ::/0]"
		address = "weir.net/failover: address"
	)
	require.NoError(t, Check(gatewayJSON(t, "", "")))

	for _, c := range []struct{ annotations, changes, want, closed string }{
		{changes: "selectors: null", want: "spec.selectors: is missing"},
		{changes: "selectors: [{nodeSelector: {}}]", want: "spec.selectors[0]: has neither"},
		{changes: "selectors: [{podSelector: {matchLabels: {app: a*}}}]", want: "spec.selectors[0].podSelector.matchLabels[app]:"},
		{changes: "destinationCIDRs: null", want: "spec.destinationCIDRs: is missing", closed: all},
		{changes: "destinationCIDRs: [203.0.113.0/33]", want: "spec.destinationCIDRs[0]:", closed: all},
		{changes: "excludedCIDRs: [203.0.113.1]", want: "spec.excludedCIDRs[0]:", closed: itsOwn},
		{changes: "excludeCIDRs: []", want: "did you mean excludedCIDRs?", closed: itsOwn},
		{changes: "egressGateway: null", want: "spec.egressGateway: is missing", closed: itsOwn},
		{changes: "egressGateway: {}", want: "spec.egressGateway.nodeSelector: is missing", closed: itsOwn},
		{changes: "egressGateway: {nodeSelector: {}, interface: eth*}", want: "spec.egressGateway.interface:", closed: itsOwn},
		{changes: "egressGateway: {nodeSelector: {}, egressIP: 127.0.0.1}", want: "egressIP: 127.0.0.1 is a loopback address", closed: itsOwn},
		{changes: "egressGateways: [{nodeSelector: {}, interface: eth1, egressIP: 198.51.100.1}]", want: "spec.egressGateways[0].egressIP: cannot be combined", closed: itsOwn},
		{annotations: "weir.net/failover: adress", want: "metadata.annotations[weir.net/failover]:", closed: itsOwn},
		{annotations: "weir.dev/failover: node", want: "did you mean weir.net/failover?", closed: itsOwn},
		{annotations: address, want: "spec.egressGateway.egressIP: is missing", closed: itsOwn},
		{annotations: address, changes: `egressGateway: {nodeSelector: {}, egressIP: "2001:db8::1"}`, want: "write a policy for each family", closed: itsOwn},
		{annotations: "weir.net/failover: node", changes: "egressGateway: {nodeSelector: {}, egressIP: 198.51.100.1}", want: "egressIP: cannot be combined", closed: itsOwn},
	} {
		t.Run(c.annotations+c.changes, func(t *testing.T) {
			text := gatewayJSON(t, c.annotations, c.changes)
			require.ErrorContains(t, Check(text), c.want)

			form, object := FailClosed(text, "")
			if c.closed == "" {
				assert.Nil(t, form, "its pods are not known")
				return
			}
			translated, err := Translate(object, Options{})
			require.NoError(t, err)
			assert.True(t, translated.Policies[0].Gateway.Refused())
			assert.Equal(t, c.closed, fmt.Sprint(translated.Policies[0].Gateway.Destinations))
			assert.Empty(t, translated.Policies[0].Rules, "it opens nothing")
		})
	}
}
