package cluster

import (
	"net/netip"
	"os"
	"os/exec"
	"testing"

	"github.com/cilium/statedb"
	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/bpf"
	"github.com/weirnet/weir/pkg/datapath/link"
	"github.com/weirnet/weir/pkg/datapath/route"
	"github.com/weirnet/weir/pkg/maps/nodemap"
	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/pkg/workload/tables"
)

func TestNoRouteIsPrunedBeforeTheSourcesAreInSync(t *testing.T) {
	root := bpf.Root{Path: testutils.Kernel(t, testutils.Tool("ip")).BPFRoot}
	out, err := exec.Command("sh", "-ec", `ip link add eth0 up type veth peer name other; ip link set other up
		ip addr add 192.0.2.1/24 dev eth0; ip route add 10.0.2.0/24 via 192.0.2.2 proto 87`).CombinedOutput()
	require.NoError(t, err, string(out))
	defer exec.Command("ip", "link", "del", "eth0").Run()
	rows, err := tables.New(statedb.New(), nil)
	require.NoError(t, err)
	c := New(Settings{MultiNode: true, DirectRoutes: true, Table: route.MainTable}, rows, nil, func() bool { return true })
	peers, err := nodemap.OpenTunnels(root)
	require.NoError(t, err)
	defer os.Remove(root.Map(nodemap.TunnelsName))
	defer peers.Close()
	c.UseOverlay(Overlay{Peers: peers})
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

func TestTheProgramsUseOnlyPlainEthernetRoutes(t *testing.T) {
	testutils.Kernel(t, testutils.Tool("ip"))
	out, err := exec.Command("sh", "-ec", `ip link add eth0 index 20 up type veth peer name other; ip link set other up arp off
		ip addr add 192.0.2.1/24 dev eth0; ip addr add 198.51.100.1/24 dev other
		ip route add 10.1.0.0/16 dev other
		ip route add 10.2.0.0/16 dev eth0 metric 1 mtu 1400; ip route add 10.2.0.0/16 dev eth0 metric 2
		ip route add 10.3.0.0/16 nexthop via 192.0.2.2 nexthop via 192.0.2.3
		ip route add 10.4.0.0/16 dev eth0 metric 1; ip route add 10.4.0.0/16 dev other metric 2
		ip route add 10.5.0.0/16 dev eth0; ip route add 10.5.0.0/16 dev eth0 mtu 1400 table 5
		ip rule add from 192.0.2.1 to 10.5.0.1 lookup 5; ip rule add fwmark 0x5000000 to 10.5.0.2 lookup 5`).CombinedOutput()
	require.NoError(t, err, string(out))
	defer exec.Command("ip", "link", "del", "eth0").Run()
	addresses, err := link.Addresses()
	require.NoError(t, err)
	for to, want := range map[string]int{
		"192.0.2.2": 20, "10.0.0.1": 0, "10.1.0.1": 0, "10.2.0.1": 0, "10.3.0.1": 0, "10.4.0.1": 20, "10.5.0.1": 0, "10.5.0.2": 0, "10.5.0.3": 20,
	} {
		nodes := []Node{{Paths: []Path{{peer: nodemap.Peer{Local: netip.MustParseAddr("192.0.2.1"), IPv4: netip.MustParseAddr(to)}}}}}
		TunnelSettings{}.findUplinks(nodes, addresses, &route.Finder{})
		require.Equal(t, want, nodes[0].Paths[0].peer.Uplink, to)
	}
}
