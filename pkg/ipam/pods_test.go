package ipam

import (
	"net/netip"
	"testing"

	"github.com/cilium/statedb"
	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/api/v1"
	"github.com/weirnet/weir/pkg/workload/tables"
)

func testLeases(t *testing.T, used map[string]uint16) *PodLeases {
	rows, err := tables.New(statedb.New(), nil)
	require.NoError(t, err)
	l, err := NewPodLeases(Config{Pools: map[string]PoolConfig{
		DefaultPool: {V4: netip.MustParsePrefix("10.0.0.0/24"), V6: netip.MustParsePrefix("fd00::/64")},
	}}, rows)
	require.NoError(t, err)
	l.User = func(a netip.Addr) uint16 { return used[a.String()] }
	return l
}

func TestTheAddressOfAnEndpointIsNotReleased(t *testing.T) {
	used := map[string]uint16{}
	l := testLeases(t, used)
	lease, err := l.Allocate(t.Context(), Request{Owner: "c:eth0"})
	require.NoError(t, err)
	used[lease.IPv6.String()] = 7
	v4 := lease.IPv4
	for _, id := range []string{"", lease.ID} {
		err = l.Release(v4, id)
		require.Equal(t, v1.CodeConflict, v1.CodeOf(err), "the other family is in use")
		require.ErrorContains(t, err, "endpoint 7 has "+lease.IPv6.String())
	}
	require.Len(t, l.Leases(), 1)
	require.NoError(t, l.Release(v4, "an earlier lease"), "nothing of it is left")
	require.Len(t, l.Leases(), 1)
	delete(used, lease.IPv6.String())
	require.NoError(t, l.Release(v4, ""))
	require.Empty(t, l.Leases())
}

func TestAnEndpointGetsNoAddressThatIsNotLeasedToIt(t *testing.T) {
	l := testLeases(t, nil)
	other, err := l.Allocate(t.Context(), Request{Owner: "other:eth0"})
	require.NoError(t, err)
	ask := func(lease string, addr string) (string, bool, error) {
		l, made, err := l.Claim("c:eth0", "a/b", lease, netip.MustParseAddr(addr))
		return l.ID, made, err
	}
	for what, c := range map[string]struct {
		lease, addr, field string
		code               v1.Code
	}{
		"the gateway":           {"", "10.0.0.1", "addressing", v1.CodeInvalid},
		"outside the pools":     {"", "8.8.8.8", "addressing", v1.CodeInvalid},
		"somebody else's":       {"", other.IPv4.String(), "addressing", v1.CodeConflict},
		"somebody else's lease": {other.ID, other.IPv4.String(), "leaseId", v1.CodeConflict},
		"no such lease":         {"x", "10.0.0.9", "leaseId", v1.CodeNotFound},
	} {
		_, made, err := ask(c.lease, c.addr)
		require.Equal(t, c.code, v1.CodeOf(err), what)
		require.ErrorContains(t, err, "field "+c.field+": ", what)
		require.False(t, made)
	}
	id, made, err := ask("", "10.0.0.9")
	require.NoError(t, err)
	require.True(t, made)
	again, made, err := ask(id, "10.0.0.9")
	require.NoError(t, err)
	require.False(t, made)
	require.Equal(t, id, again)
	require.NoError(t, l.Confirm(id))
	for _, held := range l.Leases() {
		if held.ID == id {
			require.Equal(t, "c:eth0", held.Owner)
			require.Equal(t, "a/b", held.Pod)
			require.Zero(t, held.Expires)
		}
	}
}

func TestARequestThatNoLeaseAnswersIsTheCallersToMend(t *testing.T) {
	l := testLeases(t, nil)
	_, err := l.Allocate(t.Context(), Request{Owner: "c:eth0", Requested: []netip.Addr{netip.MustParseAddr("10.0.0.7"), netip.MustParseAddr("10.0.0.8")}})
	require.Equal(t, v1.CodeInvalid, v1.CodeOf(err))
	require.ErrorContains(t, err, "10.0.0.7 and 10.0.0.8")
	l.pools[DefaultPool].v6 = nil
	_, err = l.Allocate(t.Context(), Request{Owner: "c:eth0", IPv6: true})
	require.Equal(t, v1.CodeInvalid, v1.CodeOf(err))
	require.Empty(t, l.Leases())
}
