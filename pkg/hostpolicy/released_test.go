package hostpolicy

import (
	"log/slog"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/testutils/formats"
)

func TestReleasedRecordOpensWhole(t *testing.T) {
	formats.Each(t, func(t *testing.T, f formats.Fixture) {
		var e Enforcer
		e.DataDir, e.Log = f.Path("data"), slog.New(slog.DiscardHandler)
		e.Grace = 100 * 365 * 24 * time.Hour // so that no clock shortens the stored grace
		e.load()
		formats.RequireWhole(t, f.Original("data/host-policy.json"), e.record)
	})
}

func TestAReleasedBootPolicyOpensWhole(t *testing.T) {
	const name = "data/" + snapshotFile
	formats.EachWith(t, name, func(t *testing.T, f formats.Fixture) {
		var stored snapshot
		require.NoError(t, stored.decode(f.Original(name)))
		formats.RequireWhole(t, f.Original(name), stored)
		require.DirExists(t, restoredMarker(f.Path("bpf")))
	})
}
