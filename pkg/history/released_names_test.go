package history

import (
	"bytes"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/testutils/formats"
)

func TestReleasedRowsWithPeersAndWatchedNamesOpenWhole(t *testing.T) {
	for _, name := range []string{"mesh/history.jsonl", "egress/history.jsonl"} {
		formats.EachWith(t, name, func(t *testing.T, f formats.Fixture) {
			record, err := Read(bytes.NewReader(f.Original(name)))
			require.NoError(t, err)

			var written bytes.Buffer
			require.NoError(t, record.Write(&written))
			formats.RequireWhole(t, formats.Lines(f.Original(name)), formats.Lines(written.Bytes()))
		})
	}
}
