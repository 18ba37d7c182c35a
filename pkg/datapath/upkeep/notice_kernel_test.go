package upkeep

import (
	"os/exec"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/testutils"
)

func TestEveryChangeIsToldOnceInTheBoxOfItsTopic(t *testing.T) {
	testutils.Kernel(t, testutils.Tool("tc"), testutils.Tool("nft"))
	network, err := NetworkNotices()
	require.NoError(t, err)
	defer network.Close()
	filter, err := FilterNotices()
	require.NoError(t, err)
	defer filter.Close()
	for _, c := range []struct {
		command string
		box     *Box
	}{
		{"ip address; ip route; nft list chains", nil},
		{"nft add table inet t", filter},
		{"nft add chain inet t c '{ type filter hook forward priority 0; }'", filter},
		{"nft add chain inet t c '{ policy drop; }'", filter},
		{"nft add rule inet t c accept", filter},
		{"nft flush ruleset", filter},
		{"for i in $(seq 200); do echo route add unreachable 10.1.$i.0/24; done | ip -batch -", network}, // more than there is room for
		{"ip route del unreachable 10.1.1.0/24", network},
		{"ip route add unreachable fd00::/64", network},
		{"ip rule add priority 5 lookup 5", network},
		{"ip address add 10.2.0.1/32 dev lo", network},
		{"ip address del ::1/128 dev lo", network},
		{"tc qdisc add dev lo root tbf rate 1mbit burst 32kbit latency 25ms", network},
		{"ip link set lo mtu 9000", network},
		{"true", nil},
	} {
		out, err := exec.CommandContext(t.Context(), "sh", "-c", c.command).CombinedOutput()
		require.NoError(t, err, "%s: %s", c.command, out)
		for _, b := range []*Box{network, filter} {
			require.Equal(t, b == c.box, b.Take(), c.command)
		}
	}
}
