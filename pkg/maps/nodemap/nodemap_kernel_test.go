package nodemap

import (
	"net/netip"
	"os"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/bpf"
	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/pkg/types"
)

func TestStructsAreThoseOfTheDataPlane(t *testing.T) {
	testutils.Kernel(t)
	testutils.SameStructs(t, map[string]any{"node_hop": value{}, "tunnel_peer": peer{}, "ipcache_key": bpf.PrefixKey{}})
	testutils.SameMap(t, Spec())
	testutils.SameMap(t, TunnelsSpec())
	for _, spec := range ForwardingSpecs() {
		testutils.SameMap(t, spec)
	}
}

func TestReplaceWritesOnlyTheDifference(t *testing.T) {
	root, err := bpf.OpenRoot(testutils.Kernel(t).BPFRoot)
	require.NoError(t, err)
	m, err := OpenOrCreate(root)
	require.NoError(t, err)
	defer os.Remove(root.Map(Name))
	defer m.Close()
	v4, v6 := netip.MustParsePrefix("10.1.2.0/24"), netip.MustParsePrefix("fd00:2::/64")
	hops := map[netip.Prefix]Hop{v4: {2, netip.MustParseAddr("192.0.2.2"), types.MAC{2}, false, false}, v6: {2, netip.MustParseAddr("2001:db8::2"), types.MAC{2}, false, false}}
	replace := func(want int) {
		t.Helper()
		changed, err := m.Replace(hops)
		require.NoError(t, err)
		require.Equal(t, want, changed)
	}
	replace(2)
	replace(0)
	hops[v4] = Hop{3, netip.MustParseAddr("192.0.2.3"), types.MAC{4}, true, false}
	delete(hops, v6)
	replace(2)
	var found value
	require.NoError(t, m.Map().Lookup(bpf.PrefixKey{PrefixLen: 64, Family: 1, Address: [16]byte{10, 1, 2, 9}}, &found))
	require.Equal(t, value{IfIndex: 3, Via: [16]byte{192, 0, 2, 3}, MAC: types.MAC{4}, Tunnel: 1}, found)
	replace(0)

	for _, filtered := range []bool{true, false} {
		hops[v4] = Hop{IfIndex: 3, Filtered: filtered}
		replace(2)
		replace(0)
		bypasses, err := m.Bypasses()
		require.NoError(t, err)
		require.Equal(t, !filtered, bypasses)
	}
}
