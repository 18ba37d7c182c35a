package loader

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/testutils/formats"
)

func TestReleasedShapeRecordsOpenWhole(t *testing.T) {
	formats.Each(t, func(t *testing.T, f formats.Fixture) {
		for _, name := range f.Names("/record.json") {
			var record shapeRecord
			f.Decode(name, &record)
			formats.RequireWhole(t, f.Original(name), record)
			// The record is found and is no damage. Its programs have ended with their lab.
			l := &Loader{cfg: Config{StateDir: f.Path(name + "/../../..")}}
			_, err := l.reopenShape(record.Hash, Kind{})
			require.ErrorContains(t, err, "hash or boot")
		}
	})
}
