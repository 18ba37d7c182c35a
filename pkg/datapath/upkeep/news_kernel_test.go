package upkeep

import (
	"log/slog"
	"net/netip"
	"os/exec"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/datapath/route"
	"github.com/weirnet/weir/pkg/health"
	"github.com/weirnet/weir/pkg/testutils"
)

func TestTheNextCheckFindsAChangeAfterARest(t *testing.T) {
	testutils.Kernel(t, testutils.Tool("nft"))
	pools := []Pool{{Prefix: netip.MustParsePrefix("10.7.0.0/16"), Gateway: netip.MustParseAddr("10.7.0.1")}}
	warnings := health.New()
	k := New(slog.New(slog.DiscardHandler), warnings,
		Overlaps(pools, false, func([]netip.Addr) {}), DefaultRoutes(), Addresses(pools), Routes(route.MainTable, func() []Pool { return pools }), Forward(pools, true, Transit{}), Bandwidth())
	require.NoError(t, k.SetUp(t.Context()))
	news := k.subscribe()
	defer news.close()
	for i, command := range []string{
		"ip address del 10.7.0.1/32 dev lo",
		"ip route del unreachable 10.7.0.0/16",
		"nft 'add table ip t; add chain ip t c { type filter hook forward priority 0; policy drop; }'",
		"ip address add 10.7.1.1/24 dev lo",
	} {
		k.check(t.Context(), news.unchanged()...)
		require.Len(t, news.unchanged(), 2, "a check that finds nothing causes no notice")
		out, err := exec.CommandContext(t.Context(), "sh", "-c", command).CombinedOutput()
		require.NoError(t, err, "%s: %s", command, out)
		k.check(t.Context(), news.unchanged()...)
		require.Len(t, warnings.List(), i+1, command)
	}
}
