package guard

import (
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/proxy/wire"
)

func TestARequestWaitsForItsSetAndIsRefusedWithoutIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		row := Row{Egress: End{Sets: [2]types.L7SetID{1, types.L7Everything}}}
		g := New(func(Tuple) (Row, bool) { return row, true })
		_, err := g.Flow(Tuple{}).Rules()
		require.ErrorIs(t, err, ErrUnknownSet)
		require.EqualValues(t, 1, g.Problems()[wire.UnknownSet])

		time.AfterFunc(setWait/2, func() { g.SetPolicy(wire.Policy{Sets: map[types.L7SetID]types.L7Set{1: {Parser: types.ParserDNS}}}) })
		sides, err := g.Flow(Tuple{}).Rules()
		require.NoError(t, err)
		require.Len(t, sides, 1)

		row = Row{Denied: true}
		_, err = g.Flow(Tuple{}).Rules()
		require.ErrorContains(t, err, "no longer allows")
	})
}

func TestAFullLogCountsItsLosses(t *testing.T) {
	g := New(nil)
	for range maxRecords + 3 {
		g.Log(wire.Access{})
	}
	require.Len(t, g.TakeLog(), maxRecords)
	require.Empty(t, g.TakeLog())
	require.EqualValues(t, 3, g.Problems()[wire.LogLost])
}

func TestNoAddressTakesTheWholeQuota(t *testing.T) {
	flow := func(client, server byte) Tuple {
		return Tuple{Client: netip.AddrPortFrom(netip.AddrFrom4([4]byte{client}), 1), Server: netip.AddrPortFrom(netip.AddrFrom4([4]byte{server}), 1)}
	}
	q := NewQuota(4)
	require.True(t, q.Take(flow(1, 7)))
	require.False(t, q.Take(flow(1, 8)), "the client has its share")
	require.True(t, q.Take(flow(2, 7)))
	require.False(t, q.Take(flow(3, 7)), "the server has its share")
	require.True(t, q.Take(flow(3, 8)) && q.Take(flow(4, 8)))
	require.False(t, q.Take(flow(5, 9)), "all is taken")
	q.Release(flow(1, 7))
	require.Len(t, q.clients, 3)
	require.True(t, q.Take(flow(1, 7)))
}
