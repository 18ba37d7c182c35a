package history

import (
	"bytes"
	"compress/gzip"
	"io"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/testutils/formats"
)

func TestAReleasedHistoryOpensWhole(t *testing.T) {
	for _, name := range []string{"data/" + FileName, "data/" + previousName, "history/relay/" + FileName} {
		formats.EachWith(t, name, func(t *testing.T, f formats.Fixture) {
			s := Store{Dir: t.TempDir()}
			require.NoError(t, os.Rename(f.Path(name), filepath.Join(s.Dir, filepath.Base(name))))

			record, err := s.Load(Read)
			require.NoError(t, err)
			require.NotEmpty(t, record.Rows(), name)
			require.NoError(t, s.Save(record))

			written, err := os.ReadFile(filepath.Join(s.Dir, FileName))
			require.NoError(t, err)
			formats.RequireWhole(t, formats.Lines(unpack(t, f.Original(name))), formats.Lines(unpack(t, written)))
		})
	}
}

func unpack(t *testing.T, packed []byte) []byte {
	unpacked, err := gzip.NewReader(bytes.NewReader(packed))
	require.NoError(t, err)
	text, err := io.ReadAll(unpacked)
	require.NoError(t, err)
	return text
}
