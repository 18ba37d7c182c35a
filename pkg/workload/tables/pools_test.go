package tables

import (
	"net/netip"
	"testing"

	"github.com/cilium/statedb"
	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/workload"
)

func TestPodsAreFoundInAndBeyondThePoolsOfTheNode(t *testing.T) {
	own4, own6 := netip.MustParsePrefix("10.0.1.0/25"), netip.MustParsePrefix("fd00:1::/64")
	foreign := netip.MustParsePrefix("10.0.1.128/25")
	rows, err := New(statedb.New(), []netip.Prefix{own4, own6})
	require.NoError(t, err)

	put := func(name string, addrs ...string) {
		pod := &workload.Pod{Namespace: "x", Name: name}
		for _, a := range addrs {
			pod.IPs = append(pod.IPs, netip.MustParseAddr(a))
		}
		w := rows.Write()
		defer w.Commit()
		w.PutPod(pod)
	}
	namesIn := func(prefixes ...netip.Prefix) (names []string) {
		for pod := range rows.PodsIn(rows.DB.ReadTxn(), prefixes) {
			names = append(names, pod.Name)
		}
		return names
	}

	put("both", "10.0.1.2", "fd00:1::2")
	put("four", "10.0.1.3")
	put("pending")
	put("remote", "10.0.1.130")
	require.Equal(t, []string{"both", "four"}, namesIn(own4, own6))
	require.Equal(t, []string{"both"}, namesIn(own6))
	require.Equal(t, []string{"both", "remote"}, namesIn(own6, foreign))

	put("four", "10.0.1.131")
	put("pending", "10.0.1.3")
	require.Equal(t, []string{"both", "pending"}, namesIn(own4))
	require.Len(t, statedb.Collect(rows.Pods.List(rows.DB.ReadTxn(), rows.pooled.index.Query(true))), 2, "the index has no other pods")
}
