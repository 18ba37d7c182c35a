package ipam

import (
	"net/netip"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestAnADDRunsFromItsLeaseToTheConfirmation(t *testing.T) {
	now := time.Now()
	m, err := New(Config{Pools: map[string]PoolConfig{DefaultPool: {V4: netip.MustParsePrefix("10.0.0.0/24")}}, Now: func() time.Time { return now }})
	require.NoError(t, err)
	lease := func(owner string) string {
		l, err := m.Allocate(t.Context(), Request{Owner: owner, Expiration: true})
		require.NoError(t, err)
		return l.ID
	}
	after := func(d time.Duration) bool {
		now = now.Add(d)
		return m.Adding(time.Second)
	}
	require.False(t, after(0))
	require.NoError(t, m.Confirm(lease("quick:eth0")))
	require.True(t, after(time.Second/2), "it began a moment ago")
	require.False(t, after(time.Second))
	slow := lease("slow:eth0")
	require.True(t, after(longestADD/2))
	require.NoError(t, m.Confirm(slow))
	require.False(t, after(0))
	lease("killed:eth0")
	require.False(t, after(longestADD))
}
