package taints

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/testutils/formats"
)

func TestANodeThatAReleaseHasMarkedCountsAsSeen(t *testing.T) {
	const name = "defaults/nodes.json"
	formats.EachWith(t, name, func(t *testing.T, f formats.Fixture) {
		nodes := formats.Objects[node](f, name, "Node")
		marked := nodes[slices.IndexFunc(nodes, func(n node) bool { return n.Name == "new" })]
		require.True(t, reduceNode(&marked).isSeen())
	})
}
