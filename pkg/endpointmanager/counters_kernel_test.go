package endpointmanager

import (
	"encoding/binary"
	"net/netip"
	"os"
	"path/filepath"
	"testing"

	"github.com/cilium/ebpf"
	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/bpf"
	"github.com/weirnet/weir/pkg/datapath/pinned"
	"github.com/weirnet/weir/pkg/maps/policymap"
	"github.com/weirnet/weir/pkg/testutils"
)

// What a flow carried is counted while it is open and, once the sweep has taken it,
// kept: neither lost nor counted twice.
func TestTheSweepKeepsWhatAFlowCarried(t *testing.T) {
	env := testutils.Kernel(t)
	m, err := pinned.Open(bpf.Root{Path: env.BPFRoot}, pinned.Sizes{CTEntries: 1024, IPCacheEntries: 16, Policies: policymap.Limits{Entries: 16}, EventBytes: 1 << 16})
	require.NoError(t, err)
	t.Cleanup(func() {
		require.NoError(t, m.Close())
		require.NoError(t, os.RemoveAll(filepath.Join(env.BPFRoot, "maps")))
	})
	pod := netip.MustParseAddr("10.0.0.1")
	c := NewCounters(m, func(a netip.Addr) (uint16, bool) { return 7, a == pod })
	flow := func(n byte, expires uint32) {
		key := [16]byte{0: 10, 3: 1, 4: 10, 7: n, 12: 6} // from the pod to 10.0.0.n
		var value [56]byte
		for i, v := range []uint64{3, 100, uint64(expires), 0, 5} { // packets, bytes, expires and flags, revisions, egress rule
			binary.NativeEndian.PutUint64(value[8*i:], v)
		}
		require.NoError(t, m.CT4.Map().Update(key[:], value[:], ebpf.UpdateAny))
	}
	carried := func(want uint64) {
		t.Helper()
		got, err := c.Of(7)
		require.NoError(t, err)
		require.Len(t, got, 1)
		require.Equal(t, []uint64{3 * want, 100 * want}, []uint64{got[0].Packets, got[0].Bytes})
	}
	flow(2, ^uint32(0))
	carried(1)
	flow(3, 0) // expired at boot
	carried(2)
	for range 2 {
		require.NoError(t, c.Sweep())
		flows, err := m.CT4.Dump()
		require.NoError(t, err)
		require.Len(t, flows, 1, "the open one")
		carried(2)
	}
}
