package lab

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/testutils/formats"
)

func TestReleasedRecordsOpenWhole(t *testing.T) {
	formats.Each(t, func(t *testing.T, f formats.Fixture) {
		l, err := Open(f.Path(""))
		require.NoError(t, err)
		f.RequireRewritten("lab.json", l.save)
		f.RequireRewritten("nodes/n1/lab.json", l.Nodes()[0].save)
	})
}

func TestTheRecordOfANewerLabIsRefused(t *testing.T) {
	path := filepath.Join(t.TempDir(), "lab.json")
	require.NoError(t, os.WriteFile(path, []byte(`{"version":2}`), 0o600))
	_, err := Open(filepath.Dir(path))
	require.ErrorContains(t, err, path+" was written by another release")
}
