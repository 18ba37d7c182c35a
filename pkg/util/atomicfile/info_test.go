package atomicfile

import (
	"io/fs"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestStatCountsTheNamesOfAFile(t *testing.T) {
	name := filepath.Join(t.TempDir(), "a")
	_, err := Stat(name)
	require.ErrorIs(t, err, fs.ErrNotExist)
	require.NoError(t, os.WriteFile(name, nil, 0o600))
	one, err := Stat(name)
	require.NoError(t, err)
	require.NoError(t, os.Link(name, name+"2"))
	two, err := Stat(name + "2")
	require.NoError(t, err)
	require.Equal(t, []uint64{1, 2, one.Inode}, []uint64{one.Links, two.Links, two.Inode})
}
