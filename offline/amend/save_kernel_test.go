//go:build linux

package amend

import (
	"os"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/pkg/util/atomicfile"
)

func TestRootLeavesTheFilesToTheirUser(t *testing.T) {
	testutils.Kernel(t)
	edits := threeEdits(t)
	require.NoError(t, os.Chown(".", 1000, 1000))
	require.NoError(t, os.Chown("old", 1001, 1002))
	require.NoError(t, Save(edits...))

	for path, want := range map[string][2]int{"old": {1001, 1002}, "x": {1000, 1000}, "x/y/new": {1000, 1000}} {
		info, err := atomicfile.Stat(path)
		require.NoError(t, err)
		require.Equal(t, want, [2]int{info.UID, info.GID}, path)
	}
}

func TestAFullDiskChangesNoFile(t *testing.T) {
	testutils.Kernel(t)
	dir := t.TempDir()
	require.NoError(t, unix.Mount("tmpfs", dir, "tmpfs", 0, "size=256k"))
	t.Cleanup(func() { require.NoError(t, unix.Unmount(dir, unix.MNT_DETACH)) })

	edits := append(threeEdits(t), FileEdit{Path: dir + "/large", After: make([]byte, 1<<20), Creates: true})
	before := tree(t)
	require.ErrorIs(t, Save(edits...), unix.ENOSPC)
	require.Equal(t, before, tree(t))

	left, err := os.ReadDir(dir)
	require.NoError(t, err)
	require.Empty(t, left)
}
