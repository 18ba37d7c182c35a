package namesmap

import (
	"net/netip"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/bpf"
	"github.com/weirnet/weir/pkg/testutils"
)

func TestTheLayoutIsThatOfC(t *testing.T) {
	testutils.SameStructs(t, map[string]any{"endpoint_key": key{}, "names_entry": Entry{}})
	testutils.SameMap(t, spec())
}

func TestAnExpiredEntryIsDumpedButNotFound(t *testing.T) {
	testutils.Kernel(t)
	created, err := bpf.Create(spec())
	require.NoError(t, err)
	m := New(created)
	defer m.Close()
	live, expired := netip.MustParseAddr("192.0.2.1"), netip.MustParseAddr("c000:201::")
	want := map[netip.Addr]Entry{live: {7, Now() + 3600}, expired: {8, Now()}}
	require.NoError(t, m.Put(want))
	all, err := m.Dump()
	require.NoError(t, err)
	require.Equal(t, want, all)
	for a := range want {
		_, found := m.Get(a)
		require.Equal(t, a == live, found, a)
	}
	require.NoError(t, m.Delete(live.Next(), live))
	_, found := m.Get(live)
	require.False(t, found)
}
