package lbmap

import (
	"net/netip"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/bpf"
	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/pkg/types"
	"github.com/weirnet/weir/pkg/workload"
)

func openOutside(t *testing.T, root string, connections uint32) *Outside {
	o, err := OpenOutside(bpf.Root{Path: root}, connections)
	require.NoError(t, err)
	t.Cleanup(func() { o.Close(); os.RemoveAll(filepath.Join(root, "maps")) })
	return o
}

func at(port uint16) netip.AddrPort {
	return netip.AddrPortFrom(netip.MustParseAddr("192.0.2.1"), port)
}

func TestTablesAndClientsGoWithTheirFrontends(t *testing.T) {
	root, made := testutils.Kernel(t).BPFRoot, 0
	setAll := func(o *Outside) {
		for port := range uint16(200) {
			require.NoError(t, o.Set("x/web", workload.Frontend{Addr: at(port), Proto: types.ProtoTCP}, Exposed{
				Backends: []netip.AddrPort{at(1000), at(port / 2)}, Clients: []netip.Prefix{netip.MustParsePrefix("0.0.0.0/0")},
				Maglev: func(_ []netip.AddrPort, size int) []uint16 { made++; return make([]uint16, size) },
			}))
		}
	}
	setAll(openOutside(t, root, 64))
	o := openOutside(t, root, 128) // the next agent, with another size
	setAll(o)
	require.Equal(t, 100, made, "one table for each list of backends")

	for _, f := range o.Frontends() {
		if f.Addr.Port() > 0 {
			require.NoError(t, o.Delete(f))
		}
	}
	require.NoError(t, o.Sweep())
	_, damaged, err := o.Repair() // it reads the kernel
	require.NoError(t, err)
	require.Equal(t, []int{0, 1, 2}, []int{damaged, len(o.tables), len(o.allowed)}, "the frontend and its address have entries")
	require.NoError(t, o.Delete(o.Frontends()[0]))
	require.NoError(t, o.Sweep())
	require.Empty(t, o.allowed)
}

func TestOnlyEndedFlowsExpire(t *testing.T) {
	o := openOutside(t, testutils.Kernel(t).BPFRoot, 1024)
	end := func(port uint16) addr { return addrOf(at(port), types.ProtoTCP) }
	// put writes the main entry of a client's flow, and one for the answers of a backend.
	put := func(client uint16, main uint32, backend uint16, answers uint32) {
		f := natFlow{Client: end(client), Frontend: end(80), Backend: end(8080), Expires: main}
		require.NoError(t, o.nat.Put(&natKey{Src: f.Client, Dst: f.Frontend}, &f))
		f.Backend, f.Expires = end(backend), answers
		require.NoError(t, o.nat.Put(&natKey{f.Backend, f.Client, 1}, &f))
	}
	put(1, 101, 8080, 5)   // idle, but open
	put(2, 100, 8080, 5)   // ended
	put(3, 101, 8081, 5)   // it has moved to another backend
	put(4, 100, 8080, 160) // its port rests
	require.NoError(t, o.Expire(100*time.Second))
	left := map[uint16]int{}
	require.NoError(t, bpf.Each(o.nat, func(_ natKey, f natFlow) { left[f.Client.frontend().Addr.Port()]++ }))
	require.Equal(t, map[uint16]int{1: 2, 3: 1, 4: 1}, left)
}
