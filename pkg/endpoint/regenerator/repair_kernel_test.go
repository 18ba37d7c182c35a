package regenerator

import (
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/vishvananda/netlink"

	"github.com/weirnet/weir/pkg/datapath/link"
	"github.com/weirnet/weir/pkg/datapath/upkeep"
	"github.com/weirnet/weir/pkg/endpoint"
	"github.com/weirnet/weir/pkg/testutils"
)

func TestARepairLeavesALinkWithoutProgramsDown(t *testing.T) {
	testutils.Kernel(t)
	veth := &netlink.Veth{LinkAttrs: netlink.LinkAttrs{Name: "host"}, PeerName: "pod"}
	require.NoError(t, netlink.LinkAdd(veth))
	defer netlink.LinkDel(veth)
	host, err := link.ByName("host")
	require.NoError(t, err)
	var row endpoint.Row
	row.IfIndex, row.NodeMAC = host.Index, host.MAC

	require.ErrorContains(t, Links{}.Repair(&row, &upkeep.Result{}), "its programs are missing")
	host, err = link.ByName("host")
	require.NoError(t, err)
	require.False(t, host.Up)
}
