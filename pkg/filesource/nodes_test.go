package filesource

import (
	"testing"

	"github.com/stretchr/testify/require"
)

// Former agents did not read the field, so such a text can be a last good version.
func TestAWrongPodPrefixBreaksItsFileOnlyWithRouting(t *testing.T) {
	text := []byte("{apiVersion: v1, kind: Node, metadata: {name: a}, spec: {podCIDR: 0.0.0.0/0}}\n---\n" + policyOf("p"))
	_, err := parse(text, "a.yaml", Options{})
	require.ErrorContains(t, err, "spec.podCIDR")
	c, err := parse(text, "a.yaml", Options{NoRouting: true})
	require.NoError(t, err)
	require.Len(t, c.policies, 1)
	require.Empty(t, c.nodes[0].PodCIDRs)
	require.Equal(t, "spec.podCIDR", c.tolerated["Node/a"].Field)
}
