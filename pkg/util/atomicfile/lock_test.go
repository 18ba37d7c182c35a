//go:build linux

package atomicfile

import (
	"os"
	"os/exec"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestALockIsTakenWhenOnlyTheChildOfADeadProcessSharedIt(t *testing.T) {
	path := t.TempDir() + "/lock"
	dead, err := LockFile(path, "directory", "--dir")
	require.NoError(t, err)
	child := exec.Command("sleep", "0.1")
	child.ExtraFiles = []*os.File{dead.file}
	require.NoError(t, child.Start())
	defer child.Wait()
	require.NoError(t, dead.Close())

	next, err := LockFile(path, "directory", "--dir")
	require.NoError(t, err)
	require.NoError(t, next.Close())
}
