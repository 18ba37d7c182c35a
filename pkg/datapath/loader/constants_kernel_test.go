package loader

import (
	"testing"

	"github.com/cilium/ebpf"
	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/weirnet/weir/pkg/testutils"
)

func TestBothEntriesShareConstantsThatNobodyCanChange(t *testing.T) {
	l := newLife(t, openRoot(t, testutils.Kernel(t)), t.TempDir(), newMarker(t, 100), small())
	requireSealed(t, load(t, l, 1))
}

func requireSealed(t *testing.T, programs Programs) {
	t.Helper()
	var found []ebpf.MapID
	for _, p := range []Program{programs.From, programs.To} {
		info, err := p.Handle().Info()
		require.NoError(t, err)
		ids, _ := info.MapIDs()
		for _, id := range ids {
			if constantsIn(id) != nil {
				found = append(found, id)
			}
		}
	}
	require.Len(t, found, 2)
	require.Equal(t, found[0], found[1])
	m, err := ebpf.NewMapFromID(found[0])
	require.NoError(t, err)
	defer m.Close()
	require.ErrorIs(t, m.Put(uint32(0), make([]byte, m.ValueSize())), unix.EPERM)
}
