package ipam

import (
	"log/slog"
	"net/netip"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/internal/stored/formats"
)

func TestReleasedLeasesOpenWhole(t *testing.T) {
	formats.Each(t, func(t *testing.T, f formats.Fixture) {
		pool := PoolConfig{V4: netip.MustParsePrefix("10.77.1.0/24"), V6: netip.MustParsePrefix("fd00:77:1::/112")}
		pool.Gateway4, pool.Gateway6 = pool.V4.Addr().Next(), pool.V6.Addr().Next()
		m, err := New(Config{Logger: slog.New(slog.DiscardHandler), StateDir: f.Path("run/state"), BootID: f.BootID(), Pools: map[string]PoolConfig{DefaultPool: pool}})
		require.NoError(t, err)
		require.Empty(t, m.file.extra)
		f.RequireRewritten("run/state/leases.json", m.save)
	})
}
