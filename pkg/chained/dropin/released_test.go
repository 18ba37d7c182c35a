package dropin

import (
	"os"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/testutils/formats"
)

func TestReleasedFilesAreFoundAndRemoved(t *testing.T) {
	formats.EachWith(t, "cni/net/90-weir.conf", func(t *testing.T, f formats.Fixture) {
		n, err := readNetwork(f.Path("cni"))
		require.NoError(t, err)
		require.Equal(t, f.Path("cni/"+original), n.path, "the merged copy is not the other plugin's network")
		require.NoError(t, removeFiles(f.Path("cni")))
		left, err := os.ReadDir(f.Path("cni"))
		require.NoError(t, err)
		require.Len(t, left, 1)
		require.FileExists(t, n.path)
	})
}
