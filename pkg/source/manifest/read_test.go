package manifest

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/source/objects"
)

// Former agents did not read the field, so such a text can be a last good version.
func TestAWrongPodPrefixBreaksItsFileOnlyWithRouting(t *testing.T) {
	text := []byte("{apiVersion: v1, kind: Node, metadata: {name: a}, spec: {podCIDR: 0.0.0.0/0}}\n---\n" + denyAll)
	_, err := Parse(text, "a.yaml", objects.Options{})
	require.ErrorContains(t, err, "spec.podCIDR")
	c, err := Parse(text, "a.yaml", objects.Options{NoRouting: true})
	require.NoError(t, err)
	require.Len(t, c.Policies, 1)
	require.Empty(t, c.Nodes[0].PodCIDRs)
	require.Equal(t, "spec.podCIDR", c.Tolerated["Node/a"].Field)
}
