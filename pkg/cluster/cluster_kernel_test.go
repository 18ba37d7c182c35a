package cluster

import (
	"os/exec"
	"testing"

	"github.com/cilium/statedb"
	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/datapath/route"
	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/pkg/workload/tables"
)

func TestNoRouteIsPrunedBeforeTheSourcesAreInSync(t *testing.T) {
	testutils.Kernel(t, testutils.Tool("ip"))
	out, err := exec.Command("sh", "-ec", `ip link add eth0 up type veth peer name other; ip link set other up
		ip addr add 192.0.2.1/24 dev eth0; ip route add 10.0.2.0/24 via 192.0.2.2 proto 87`).CombinedOutput()
	require.NoError(t, err, string(out))
	defer exec.Command("ip", "link", "del", "eth0").Run()
	rows, err := tables.New(statedb.New())
	require.NoError(t, err)
	c := New(Settings{MultiNode: true, DirectRoutes: true, Table: route.MainTable}, rows, nil, func() bool { return true })
	check := func() int {
		for _, s := range c.Steps() {
			_, err := s.Ensure(t.Context())
			require.NoError(t, err)
		}
		ours, _, err := c.cfg.Table.Direct()
		require.NoError(t, err)
		return len(ours)
	}
	require.Equal(t, 1, check())
	txn := rows.Write()
	txn.MarkSynced()
	txn.Commit()
	require.True(t, c.outdated())
	require.Zero(t, check())
}
