package node

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"net/netip"
	"testing"

	"github.com/cilium/statedb"
	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/weirnet/weir/pkg/ipcache"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/workload"
	"github.com/weirnet/weir/pkg/workload/tables"
)

// Whatever the rows go through, what was told is what a node that starts now tells, and
// no address that somebody has before and after a change is nobody's in between.
func TestChangedRowsSayWhatAllRowsSay(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		rows, err := tables.New(statedb.New(), nil)
		require.NoError(t, err)
		b, k := &book{m: map[string]string{}}, &fakeKernel{now: addrs("192.0.2.1")}
		start := func(b *book) *Node {
			n := newNode(Config{Logger: slog.New(slog.DiscardHandler), Name: "n1", Filter: labels.DefaultFilter(), Tables: rows, Book: b}, k)
			n.changes, err = rows.Changes()
			require.NoError(t, err)
			require.NoError(t, n.readAddresses())
			n.tell(true)
			return n
		}
		n := start(b)
		name := rapid.SampledFrom([]string{"a", "b", "c"})
		addr := rapid.SliceOfNDistinct(rapid.SampledFrom(addrs("192.0.2.1", "192.0.2.2", "10.0.0.1", "10.0.0.2", "fd00::1")), 0, 3, rapid.ID[netip.Addr])
		for range rapid.IntRange(1, 12).Draw(t, "steps") {
			write(rows, func(w *tables.Txn) {
				for range rapid.IntRange(1, 3).Draw(t, "rows") {
					switch rapid.IntRange(0, 7).Draw(t, "what") {
					case 0, 1, 2:
						w.PutPod(&workload.Pod{Namespace: name.Draw(t, "ns"), Name: name.Draw(t, "pod"), Node: rapid.SampledFrom([]string{"", "n1", "n2"}).Draw(t, "node"),
							HostNetwork: rapid.Bool().Draw(t, "host"), Phase: rapid.SampledFrom([]string{"Running", "Failed"}).Draw(t, "phase"), IPs: addr.Draw(t, "ips")})
					case 3:
						w.DeletePod(name.Draw(t, "ns"), name.Draw(t, "pod"))
					case 4:
						w.PutNamespace(&workload.Namespace{Name: name.Draw(t, "ns"), Labels: map[string]string{"team": name.Draw(t, "team")}})
					case 5:
						w.DeleteNamespace(name.Draw(t, "ns"))
					case 6:
						w.PutNode(&workload.Node{Name: rapid.SampledFrom([]string{"n1", "n2", "s"}).Draw(t, "node"), Addresses: addr.Draw(t, "ips"), APIServer: rapid.Bool().Draw(t, "api")})
					case 7:
						w.DeleteNode(rapid.SampledFrom([]string{"n1", "n2", "s"}).Draw(t, "node"))
					}
				}
			})
			before := b.addresses()
			b.gone = nil
			n.tell(false)
			after := b.addresses()
			for _, p := range b.gone {
				if before[p] && after[p] {
					t.Fatalf("%s was nobody's for a moment", p)
				}
			}
			anew := &book{m: map[string]string{}}
			start(anew).changes.Close()
			require.Equal(t, anew.m, b.m)
		}
		n.changes.Close()
	})
}

// cluster is a node that knows of pods elsewhere, and a change of one of them.
func cluster(t testing.TB, pods int) (change func()) {
	rows, err := tables.New(statedb.New(), nil)
	require.NoError(t, err)
	n := newNode(Config{Logger: slog.New(slog.DiscardHandler), Name: "n1", Cluster: "c", Filter: labels.DefaultFilter(), Tables: rows, Book: nobody{}}, &fakeKernel{now: addrs("192.0.2.1")})
	require.NoError(t, n.Start(context.Background()))
	n.stop() // the changes are told here
	n.worker.Wait()
	t.Cleanup(n.kernel.close)
	row := func(i int, version string) *workload.Pod {
		return &workload.Pod{Namespace: fmt.Sprint("ns-", i%50), Name: fmt.Sprint("pod-", i), Node: "n2", IPs: []netip.Addr{netip.AddrFrom4([4]byte{10, 1, byte(i >> 8), byte(i)})},
			Labels: workload.LabelsOf(map[string]string{"app": fmt.Sprint("app-", i%100), "version": version})}
	}
	write(rows, func(w *tables.Txn) {
		for i := range pods {
			w.PutPod(row(i, "0"))
		}
	})
	n.tell(false)
	changed := [2]*workload.Pod{row(7, "1"), row(7, "2")}
	i := 0
	return func() {
		write(rows, func(w *tables.Txn) { w.PutPod(changed[i%2]) })
		n.tell(false)
		i++
	}
}

type nobody struct{}

func (nobody) UpsertMetadata(netip.Prefix, ipcache.Source, string, ipcache.Metadata) {}
func (nobody) RemoveMetadata(netip.Prefix, string)                                   {}

func TestOneChangedPodCostsTheSameAmongMany(t *testing.T) {
	for _, pods := range []int{100, 10_000} {
		if got := testing.AllocsPerRun(200, cluster(t, pods)); got > 100 {
			t.Errorf("one pod of %d takes %.0f allocations, want at most 100", pods, got)
		}
	}
}

func BenchmarkOneChangedPod(b *testing.B) {
	for _, pods := range []int{100, 10_000} {
		b.Run(fmt.Sprint(pods), func(b *testing.B) {
			change := cluster(b, pods)
			b.ReportAllocs()
			for b.Loop() {
				change()
			}
		})
	}
}

// addresses are those that somebody has.
func (b *book) addresses() map[string]bool {
	out := map[string]bool{}
	for key := range maps.Keys(b.m) {
		var prefix, resource string
		fmt.Sscan(key, &prefix, &resource)
		out[prefix] = true
	}
	return out
}
