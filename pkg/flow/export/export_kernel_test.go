package export

import (
	"os"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/weirnet/weir/pkg/testutils"
)

func TestAFullDiskLosesAndCountsOnlyItsOwnFlows(t *testing.T) {
	testutils.Kernel(t)
	disk := t.TempDir()
	require.NoError(t, unix.Mount("tmpfs", disk, "tmpfs", 0, "size=1m"))
	defer unix.Unmount(disk, unix.MNT_DETACH)
	require.NoError(t, os.WriteFile(disk+"/other", make([]byte, 1<<19), 0o600))
	synctest.Test(t, func(t *testing.T) {
		r := start(t, "[{path: DIR/roomy}, {path: "+disk+"/flows}]")
		r.put(300).settle()
		for range 100 { // also fills the room that a large write has left
			r.put(1).settle()
		}
		r.requireFlows("roomy", 1, 400, 1)
		read(t, disk+"/flows")
		written, lost := r.Counts()
		require.Greater(t, lost, uint64(100))
		require.EqualValues(t, 800, written+lost)
		require.Contains(t, r.Warnings.List()[0].Text, "no space left")

		require.NoError(t, os.Remove(disk+"/other"))
		r.put(1).settle()
		first, last, _ := read(t, disk+"/flows")
		require.Equal(t, []uint32{1, 401}, []uint32{first, last})
		require.Empty(t, r.Warnings.List())
	})
}
