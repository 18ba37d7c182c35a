package hostpolicy

import (
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/cilium/ebpf/link"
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

	// An open link without a pin keeps its place busy, as one does that the kernel has not freed yet.
	p := &Programs{Root: root, StateDir: state, Shared: maps.Named, Log: slog.New(slog.DiscardHandler)}
	defer p.Close()
	pin := filepath.Join(linksDir(root.Path), "input-ipv4-60")
	busy, err := link.LoadPinnedLink(pin, nil)
	require.NoError(t, err)
	defer busy.Close()
	require.NoError(t, os.Remove(pin))
	for range 30 { // the order of the families is random
		other, err := link.LoadPinnedLink(filepath.Join(linksDir(root.Path), "input-ipv6-60"), nil)
		require.NoError(t, err)
		require.NoError(t, errors.Join(other.Detach(), other.Close()))
		changed, err := p.Attach(t.Context(), 0)
		require.ErrorIs(t, err, syscall.EBUSY)
		require.True(t, changed, "the other family is attached")
	}
	require.NoError(t, busy.Detach())
	require.NoError(t, Detach(root.Path))
	require.False(t, Attached(root.Path))
}
