package owndrops

import (
	"encoding/json"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/testutils/formats"
)

func TestAReleasedRecordOpensWhole(t *testing.T) {
	const name = "defaults/data/own-drops.json"
	const century = 36500 // so that the sample never expires

	formats.EachWith(t, name, func(t *testing.T, f formats.Fixture) {
		r := &Record{DataDir: f.Path("defaults/data"), Days: century}
		require.Nil(t, r.Load())

		var stored struct{ Entries []json.RawMessage }
		f.Decode(name, &stored)
		require.NotEmpty(t, stored.Entries)
		require.Len(t, r.Entries(), len(stored.Entries))
		for _, text := range stored.Entries {
			var key Key
			require.NoError(t, json.Unmarshal(text, &key))
			formats.RequireWhole(t, text, r.entries[key])
		}
	})
}
