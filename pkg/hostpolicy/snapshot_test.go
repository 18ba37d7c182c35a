package hostpolicy

import (
	"encoding/json"
	"net/netip"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/endpoint"
	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/ipcache"
	"github.com/weirnet/weir/pkg/policy"
	"github.com/weirnet/weir/pkg/policy/types"
)

func TestASnapshotKeepsAllPeersButPods(t *testing.T) {
	const pod, block = 300, 1<<24 + 1
	state := policy.MapState{{}: {Verdict: types.Deny}}
	var entries []ipcache.Entry
	for i, id := range []identity.NumericIdentity{identity.ReservedRemoteNode, identity.ReservedUnknownPod, block, pod} {
		state[types.Key{Identity: id}] = types.Entry{Verdict: types.Allow, Precedence: 7}
		entries = append(entries, ipcache.Entry{Prefix: netip.PrefixFrom(netip.AddrFrom4([4]byte{10, 0, 0, byte(i)}), 32), Identity: id})
	}
	text, err := json.Marshal(newSnapshot(state, entries))
	require.NoError(t, err)
	var read snapshot
	require.NoError(t, read.decode(text))

	delete(state, types.Key{Identity: pod})
	require.ElementsMatch(t, endpoint.KernelLines(state), read.kernelLines())
	require.Len(t, read.Peers, 3)
	require.Equal(t, newSnapshot(state, entries[:3]), read, "a pod causes no write")
	for _, damaged := range []string{"", "null", "{}", `{"version": 1}`} {
		require.Error(t, new(snapshot).decode([]byte(damaged)), damaged)
	}
}
