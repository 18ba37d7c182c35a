package cluster

import (
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"testing"

	"github.com/cilium/statedb"
	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/bpf"
	"github.com/weirnet/weir/pkg/datapath/route"
	"github.com/weirnet/weir/pkg/datapath/upkeep"
	"github.com/weirnet/weir/pkg/ipcache"
	"github.com/weirnet/weir/pkg/maps/nodemap"
	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/pkg/workload"
	"github.com/weirnet/weir/pkg/workload/tables"
)

type forgetfulBook struct{}

func (forgetfulBook) UpsertMetadata(netip.Prefix, ipcache.Source, string, ipcache.Metadata) {}
func (forgetfulBook) RemoveMetadata(netip.Prefix, string)                                   {}

func TestANodeThatJoinsOrLeavesTouchesOnlyItsOwnRoute(t *testing.T) {
	root := bpf.Root{Path: testutils.Kernel(t, testutils.Tool("ip")).BPFRoot}
	sh := func(script string) string {
		out, err := exec.Command("sh", "-ec", script).CombinedOutput()
		require.NoError(t, err, "%s", out)
		return string(out)
	}
	sh(`echo 1 >/proc/sys/net/ipv6/conf/default/disable_ipv6 # its addresses would cause notices
		ip link add eth0 up type veth peer name other; ip link set other up; ip addr add 192.0.2.1/24 dev eth0
		until ip link show eth0 | grep -q "state UP"; do sleep 0.1; done`)
	defer sh("ip link del eth0")
	routes := func() string { return sh("ip route show proto 87 | cut -d/ -f1 | xargs") }

	rows, err := tables.New(statedb.New(), nil)
	require.NoError(t, err)
	peers, err := nodemap.OpenTunnels(root)
	require.NoError(t, err)
	defer func() {
		require.NoError(t, peers.Close())
		require.NoError(t, os.Remove(root.Map(nodemap.TunnelsName)))
	}()

	settings := Settings{MultiNode: true, DirectRoutes: true, Table: route.MainTable, Pools: []netip.Prefix{netip.MustParsePrefix("10.0.1.0/24")}}
	c := New(settings, rows, forgetfulBook{}, func() bool { return true })
	c.UseOverlay(Overlay{Peers: peers})
	step := c.routeStep()
	setNodes := func(gone int, added ...int) {
		txn := rows.Write()
		txn.DeleteNode(fmt.Sprint("n", gone))
		for _, n := range added {
			txn.PutNode(&workload.Node{
				Name:      fmt.Sprint("n", n),
				Addresses: []netip.Addr{netip.AddrFrom4([4]byte{192, 0, 2, byte(n)})},
				PodCIDRs:  []netip.Prefix{netip.MustParsePrefix(fmt.Sprintf("10.0.%d.0/24", n))},
			})
		}
		txn.MarkSynced()
		txn.Commit()
	}

	setNodes(0, 2, 3)
	_, err = step.Ensure(t.Context())
	require.NoError(t, err)

	// Only a comparison with the kernel would bring this route back.
	sh("ip route del 10.0.2.0/24")
	notices, err := upkeep.NetworkNotices()
	require.NoError(t, err)
	defer func() { require.NoError(t, notices.Close()) }()

	setNodes(3, 4)
	require.True(t, step.Due())
	_, err = step.Update(t.Context())
	require.NoError(t, err)
	require.Equal(t, "10.0.4.0\n", routes())
	require.False(t, step.Due())
	require.False(t, notices.Take(), "the agent's own routes cause no comparison")

	_, err = step.Ensure(t.Context())
	require.NoError(t, err)
	require.Equal(t, "10.0.2.0 10.0.4.0\n", routes())
}
