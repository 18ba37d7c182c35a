package install

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestOneValueTurnsTheEgressGatewayOn(t *testing.T) {
	for _, off := range []string{"{}", "egressGateway: null"} {
		before, after, found := strings.Cut(mustRender(t, off), "{verbs: [list], apiGroups: [cilium.io], resources: [ciliumegressgatewaypolicies]}")
		assert.True(t, found, "the agent warns of ignored policies")
		assert.NotRegexp(t, "egress-?gateway", before+after)
	}

	on := mustRender(t, "egressGateway: {enabled: true}")
	assert.Contains(t, on, "enable-egress-gateway: true")
	assert.Contains(t, on, "- --egress-gateway")
	assert.Contains(t, on, "resourceNames: [ciliumegressgatewaypolicies.cilium.io]")
	assert.Equal(t, 3, strings.Count(on, "resources: [ciliumegressgatewaypolicies]"), "for the agent, the operator and the webhook")
}

func TestTheChartRefusesTheEgressGatewayInChainedMode(t *testing.T) {
	out, err := render(t, "{egressGateway: {enabled: true}, chained: {enabled: true}}")
	require.Error(t, err)
	assert.Contains(t, out, "leave egressGateway.enabled off")
}
