package ruleset

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/pkg/testutils/formats"
)

// Connections keep their mark through an upgrade, and only those with today's mark take the shortcut.
func TestAcceptedConnectionsGetTheReleasedMark(t *testing.T) {
	const name = "cluster/accepted.nft"
	formats.EachWith(t, name, func(t *testing.T, f formats.Fixture) {
		testutils.Kernel(t, testutils.Tool("nft"))
		const list = "nft list chain inet weir accepted"
		released := sh(t, "nft -f "+f.Path(name)+"; "+list)

		r := cluster(1)
		r.Shortcut = true
		require.NoError(t, r.Apply(t.Context()))
		require.Equal(t, released, sh(t, list))

		r.Shortcut = false
		require.NoError(t, r.Apply(t.Context()))
		require.NotContains(t, printed(t), "chain accepted")
	})
}
