package dropin

import (
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/vishvananda/netlink"

	"github.com/weirnet/weir/pkg/testutils"
)

func TestAMissingPreconditionIsNamed(t *testing.T) {
	const setting = "/proc/sys/net/bridge/bridge-nf-call-iptables"
	testutils.Kernel(t, testutils.File(setting))
	f := newFolder(t, false)
	f.write(original, strings.Replace(ptp, "ptp", "flannel", 1))
	require.NoError(t, f.Check(t.Context()))
	require.NoError(t, os.WriteFile(setting, []byte("0"), 0))
	require.ErrorContains(t, f.Check(t.Context()), "sysctl net.bridge.bridge-nf-call-iptables=1")

	f.write(original, strings.Replace(ptp, "ptp", "calico", 1))
	require.NoError(t, f.Check(t.Context()))
	pair := &netlink.Veth{LinkAttrs: netlink.LinkAttrs{Name: "bpfin.cali"}, PeerName: "bpfout.cali"}
	require.NoError(t, netlink.LinkAdd(pair))
	require.ErrorContains(t, f.Check(t.Context()), "eBPF data plane")
	require.NoError(t, netlink.LinkDel(pair))
}
