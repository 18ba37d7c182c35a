package recorder

import (
	"os"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/weirnet/weir/pkg/history"
	"github.com/weirnet/weir/pkg/testutils"
)

func TestRecordingGoesOnInMemoryWhileTheDiskIsFull(t *testing.T) {
	testutils.Kernel(t)
	disk := t.TempDir()
	require.NoError(t, unix.Mount("tmpfs", disk, "tmpfs", 0, "size=1m"))
	defer func() { require.NoError(t, unix.Unmount(disk, unix.MNT_DETACH)) }()
	synctest.Test(t, func(t *testing.T) {
		r := start(t, node{open: []uint16{1}}, 35, disk)
		requireSaved := func(rows int) {
			saved, err := r.store.Load(history.Read)
			require.NoError(t, err)
			require.Len(t, saved.Rows(), rows)
		}
		pass(time.Minute)
		require.ErrorIs(t, os.WriteFile(disk+"/other", make([]byte, 1<<20), 0o600), unix.ENOSPC)
		r.Observe(verdict(2))
		pass(3 * time.Minute)
		require.Equal(t, []int{1, 2}, r.ports())
		require.Contains(t, r.warnings.List()[0].Text, "no space left")
		requireSaved(1)

		require.NoError(t, os.Remove(disk+"/other"))
		pass(time.Minute)
		require.Empty(t, r.warnings.List())
		requireSaved(2)
	})
}
