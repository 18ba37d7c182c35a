package monitor

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/testutils/formats"
)

func TestReleasedCountsOpenWhole(t *testing.T) {
	formats.Each(t, func(t *testing.T, f formats.Fixture) {
		text := f.Original("run/state/lost-events.json")
		var l Losses
		require.NoError(t, l.restore(text))
		formats.RequireWhole(t, text, l.told)
	})
}
