package backupmap

import (
	"net/netip"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/bpf"
	"github.com/weirnet/weir/pkg/testutils"
)

func TestTheLayoutsAreThoseOfC(t *testing.T) {
	testutils.SameStructs(t, map[string]any{"backup_key": key{}, "backup": backup{}, "lb_addr": end{}, "unprotected": unprotected{}, "ledger": ledger{}})
	for _, spec := range Specs() {
		testutils.SameMap(t, spec)
	}
}

func TestBackupsOutliveAResizeAndLeaveWithTheirTimeOrAddress(t *testing.T) {
	root := bpf.Root{Path: testutils.Kernel(t).BPFRoot}
	m, err := OpenOrCreate(root, 16)
	require.NoError(t, err)
	defer func() {
		require.NoError(t, m.Close())
		require.NoError(t, os.RemoveAll(filepath.Join(root.Path, "maps")))
	}()
	server := netip.MustParseAddr("10.0.1.1")
	client := func(i int) netip.Addr { return netip.AddrFrom4([4]byte{10, 0, 0, byte(i)}) }
	for i := range 10 { // without a charge, which Expire must correct
		b := backup{Expires: uint32(100 + i), Client: end{Addr: rawAddr(client(i))}, Server: end{Addr: rawAddr(server)}}
		b.Account = [2]uint16{uint16(accountOf(b.Client.Addr)), uint16(accountsPerEnd + accountOf(b.Server.Addr))}
		require.NoError(t, m.hash.Put(&key{Key: [40]byte{byte(i)}, Kind: Conntrack4}, &b))
	}
	require.NoError(t, m.Close())
	m, err = OpenOrCreate(root, 1000)
	require.NoError(t, err)
	require.EqualValues(t, 4000, m.hash.MaxEntries())

	leaves := func(want int, err error) {
		t.Helper()
		require.NoError(t, err)
		found := 0
		require.NoError(t, m.each(func(*key, *backup) error { found++; return nil }))
		require.Equal(t, want, found)
		require.Equal(t, float64(want)/3000, m.Usage().Fill)
	}
	leaves(10, m.Expire(99))
	leaves(7, m.Expire(102))
	leaves(6, m.Purge(client(9)))
	leaves(0, m.Purge(server))
}

func TestOnlyAConnectionThatVanishedIsLost(t *testing.T) {
	m := &Map{ledger: &ledger{}}
	table := m.Table(NodePorts)
	table.counts().Began.Add(10)
	swept := table.CountLost()
	table.counts().Began.Add(5) // behind the sweep
	table.EndUnprotected()
	swept(6)
	table.CountLost()(11)
	require.Equal(t, []uint32{3, 11}, []uint32{m.Usage().Lost, m.Usage().Unprotected})
}
