package copies

import (
	"bytes"
	"compress/gzip"
	"encoding/base64"
	"encoding/json"
	"io"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/history"
	"github.com/weirnet/weir/pkg/testutils/formats"
)

const releasedNodes, releasedArchives = "cluster/histories.json", "cluster/archives.json"

func TestReleasedObjectsAndTheirRecordsOpenWhole(t *testing.T) {
	for _, name := range []string{releasedNodes, releasedArchives} {
		formats.EachWith(t, name, func(t *testing.T, f formats.Fixture) {
			objects := formats.Objects[Object](f, name, Kind)
			for i, text := range formats.Objects[json.RawMessage](f, name, Kind) {
				formats.RequireWhole(t, text, objects[i])
				for _, record := range []string{objects[i].Copy.Record, objects[i].Spec.Inherited} {
					if record != "" {
						requireRecordWhole(t, record)
					}
				}
			}
		})
	}
}

func requireRecordWhole(t *testing.T, packed string) {
	lines, err := gzip.NewReader(base64.NewDecoder(base64.StdEncoding, strings.NewReader(packed)))
	require.NoError(t, err)
	original, err := io.ReadAll(lines)
	require.NoError(t, err)

	record, err := Unpack(packed)
	require.NoError(t, err)
	var written bytes.Buffer
	require.NoError(t, record.Write(&written))
	formats.RequireWhole(t, formats.Lines(original), formats.Lines(written.Bytes()))
}

func TestTheReleasedCopyOfADrainedNodeIsComplete(t *testing.T) {
	formats.EachWith(t, releasedNodes, func(t *testing.T, f formats.Fixture) {
		objects := formats.Objects[Object](f, releasedNodes, Kind)
		drained := objects[slices.IndexFunc(objects, func(o Object) bool { return o.Name == "n2" })]

		record, err := drained.AsDeparted(drained.Spec.Left)
		require.NoError(t, err)
		assert.NotEmpty(t, record.Rows())
		assert.Empty(t, record.Nodes[0].Problem)
		assert.NotZero(t, record.Nodes[0].Joined)
		assert.NotZero(t, record.Nodes[0].Left)
	})
}

func TestReleasedArchivesAreFoundByTheirNames(t *testing.T) {
	formats.EachWith(t, releasedArchives, func(t *testing.T, f formats.Fixture) {
		unread := map[string]Object{}
		for _, o := range formats.Objects[Object](f, releasedArchives, Kind) {
			unread[o.Name] = o
		}

		var departed []history.Coverage
		for i := range Archives {
			record, err := Unpack(unread[ArchiveName(i)].Copy.Record)
			require.NoError(t, err)
			departed = append(departed, record.Nodes...)
			delete(unread, ArchiveName(i))
		}

		require.Len(t, departed, 1)
		assert.Equal(t, "n2", departed[0].Node)
		assert.Len(t, unread, 1, "only the object of the remaining node")
	})
}
