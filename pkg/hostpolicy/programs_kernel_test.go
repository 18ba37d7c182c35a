package hostpolicy

import (
	"log/slog"
	"os"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/bpf"
	"github.com/weirnet/weir/pkg/datapath/pinned"
	"github.com/weirnet/weir/pkg/testutils"
)

func TestTheNextAgentKeepsTheLinks(t *testing.T) {
	root, err := bpf.OpenRoot(testutils.Kernel(t, testutils.Tool("clang-19")).BPFRoot + "/agent")
	require.NoError(t, err)
	defer os.RemoveAll(root.Path)
	maps, err := pinned.Open(root, pinned.Sizes{CTEntries: 1024})
	require.NoError(t, err)
	defer maps.Close()
	state := t.TempDir()
	for _, first := range []bool{true, false} {
		p := &Programs{Root: root, StateDir: state, Shared: maps.Named, Log: slog.New(slog.DiscardHandler)}
		changed, err := p.Attach(t.Context(), 0)
		require.NoError(t, err)
		require.Equal(t, first, changed)
		require.NoError(t, p.Close())
	}
	require.NoError(t, Detach(root.Path))
	require.False(t, Attached(root.Path))
}
