package settings

import (
	"log/slog"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/testutils/formats"
)

func TestReleasedChangesOpenWhole(t *testing.T) {
	formats.Each(t, func(t *testing.T, f formats.Fixture) {
		s := Open(f.Path("data"), map[string]string{"deny-response": "none"}, slog.New(slog.DiscardHandler))
		require.Equal(t, "reject", s.changes["deny-response"].Value)
		f.RequireRewritten("data/changed-settings.json", func() error { return s.store(s.changes) })
	})
}
