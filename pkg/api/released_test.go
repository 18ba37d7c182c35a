package api

import (
	"context"
	"log/slog"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/api/v1"
	"github.com/weirnet/weir/pkg/testutils/formats"
)

func TestReleasedDeletionsAreCarriedOut(t *testing.T) {
	formats.Each(t, func(t *testing.T, f formats.Fixture) {
		result, err := NewDeleteQueue(f.Path("run"), slog.New(slog.DiscardHandler)).Drain(t.Context(), func(_ context.Context, r v1.QueuedDelete) error {
			formats.RequireWhole(t, f.Original("run/deleteQueue/"+r.FileName()), r)
			return nil
		}, func() {})
		require.NoError(t, err)
		require.Equal(t, ReplayResult{Done: 1}, result)
	})
}
