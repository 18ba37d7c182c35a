package loader

import (
	"testing"
	"time"

	"github.com/cilium/ebpf"
	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/testutils"
)

func TestSupersededEntriesKeepBothShapesUntilTheyGo(t *testing.T) {
	root, state := openRoot(t, testutils.Kernel(t)), t.TempDir()
	first := newLife(t, root, state, newMarker(t, 100), small())
	entries := load(t, first, 1)
	require.NoError(t, first.AddMaps(map[string]*ebpf.Map{"weir_marker": newMarker(t, 200)}))
	require.EqualValues(t, 101, run(t, entries.From))
	require.NoError(t, first.Supersede(t.Context(), v4, both))
	require.EqualValues(t, 201, run(t, entries.From))
	require.NoError(t, first.Close())

	next := newLife(t, root, state, nil, small())
	released, err := next.ReleaseRetired(t.Context())
	require.NoError(t, err)
	require.Zero(t, released)
	require.NoError(t, entries.Close())
	require.Eventually(t, func() bool {
		_, err := next.ReleaseRetired(t.Context())
		return err == nil && len(pinnedShapes(t, root)) == 0
	}, time.Minute, 20*time.Millisecond)
}
