package ipam

import (
	"log/slog"
	"net/netip"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/testutils/formats"
)

func openReleased(t *testing.T, f formats.Fixture) *IPAM {
	pool := PoolConfig{V4: netip.MustParsePrefix("10.77.1.0/24"), V6: netip.MustParsePrefix("fd00:77:1::/112")}
	pool.Gateway4, pool.Gateway6 = pool.V4.Addr().Next(), pool.V6.Addr().Next()
	m, err := New(Config{Logger: slog.New(slog.DiscardHandler), DataDir: f.Path("data"), StateDir: f.Path("run/state"), BootID: f.BootID(), Pools: map[string]PoolConfig{DefaultPool: pool}})
	require.NoError(t, err)
	return m
}

func TestReleasedLeasesOpenWhole(t *testing.T) {
	formats.Each(t, func(t *testing.T, f formats.Fixture) {
		m := openReleased(t, f)
		require.Empty(t, m.file.extra)
		f.RequireRewritten("run/state/leases.json", m.save)
	})
}

func TestReleasedAddressHistoryOpensWhole(t *testing.T) {
	const name = "data/address-history.json"
	formats.EachWith(t, name, func(t *testing.T, f formats.Fixture) {
		m := openReleased(t, f)
		m.history.dirty = true
		f.RequireRewritten(name, func() error { m.saveHistory(); return nil })
	})
}
