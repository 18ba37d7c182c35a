package ipam

import (
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"testing"

	"github.com/cilium/statedb"
	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/workload"
	"github.com/weirnet/weir/pkg/workload/tables"
)

// booted returns the leases of a node that has only its data directory. Its pool is 10.0.0.2 to 10.0.0.6.
func booted(t *testing.T, dir string, pods ...*workload.Pod) *PodLeases {
	rows, err := tables.New(statedb.New(), nil)
	require.NoError(t, err)
	txn := rows.Write()
	for _, p := range pods {
		txn.PutPod(p)
	}
	txn.Commit()
	l, err := NewPodLeases(Config{DataDir: dir, Pools: map[string]PoolConfig{DefaultPool: {V4: netip.MustParsePrefix("10.0.0.0/29")}}}, rows)
	require.NoError(t, err)
	return l
}

// addPods returns the last byte of each pod's address. A pod's name is also its UID and its owner.
func addPods(t *testing.T, l *PodLeases, names ...string) (hosts []int) {
	for _, name := range names {
		lease, err := l.Allocate(t.Context(), Request{Owner: name, Pod: "x/" + name, PodUID: name})
		require.NoError(t, err)
		hosts = append(hosts, int(lease.IPv4.As4()[3]))
	}
	return hosts
}

func deletePods(t *testing.T, l *PodLeases, names ...string) {
	for _, name := range names {
		_, err := l.ReleaseOwner(name)
		require.NoError(t, err)
	}
}

func podAt(name string, host byte) *workload.Pod {
	return &workload.Pod{Namespace: "x", Name: name, UID: name, IPs: []netip.Addr{netip.AddrFrom4([4]byte{10, 0, 0, host})}}
}

func TestTheLongestFreeAddressGoesFirstAfterAReboot(t *testing.T) {
	dir := t.TempDir()
	l := booted(t, dir)
	addPods(t, l, "a", "b", "c", "d")
	deletePods(t, l, "d", "b")
	require.NoFileExists(t, filepath.Join(dir, HistoryFileName), "no lease waits for the file")
	l.saveHistory()
	require.Equal(t, []int{6, 5, 3, 2, 4}, addPods(t, booted(t, dir), "e", "f", "g", "h", "i"))
}

func TestOnlyTheSameUIDGetsAnAddressBack(t *testing.T) {
	l := booted(t, "")
	for _, step := range [][2]string{{"1", "10.0.0.2"}, {"1", "10.0.0.2"}, {"2", "10.0.0.3"}, {"", "10.0.0.4"}, {"", "10.0.0.5"}} {
		lease, err := l.Allocate(t.Context(), Request{Owner: "c", Pod: "x/db-0", PodUID: step[0]})
		require.NoError(t, err)
		require.Equal(t, step[1], lease.IPv4.String())
		deletePods(t, l, "c")
	}
}

func TestPodObjectsKeepTheirAddressesWithoutAHistory(t *testing.T) {
	dir := t.TempDir()
	require.NoError(t, os.WriteFile(filepath.Join(dir, HistoryFileName), []byte("{"), 0o600))
	chooser := &workload.Pod{Namespace: "x", Name: "chooser", Annotations: map[string]string{addressAnnotation: "10.0.0.2"}}
	l := booted(t, dir, podAt("a", 2), podAt("twin1", 3), podAt("twin2", 3), podAt("gateway", 1), chooser)
	_, err := l.Allocate(t.Context(), Request{Owner: "c", Pod: "x/chooser"})
	require.ErrorContains(t, err, "another Pod object still has 10.0.0.2")
	require.Equal(t, []int{4, 5, 6, 2}, addPods(t, l, "new", "twin1", "gateway", "a"))
}

func TestAnAddressRestsFromTheEndOfItsPodObject(t *testing.T) {
	l := booted(t, "", podAt("a", 2))
	addPods(t, l, "a", "b", "c", "d", "e")
	deletePods(t, l, "a", "b", "c")
	require.Equal(t, []int{3}, addPods(t, l, "f"))
	txn := l.tables.Write()
	txn.DeletePod("x", "a")
	txn.Commit()
	require.Equal(t, []int{4, 2}, addPods(t, l, "g", "h"))
}

func TestTheHistoryOfALargePoolIsBoundedAndKeepsRunningPods(t *testing.T) {
	l := testLeases(t, nil)
	addPods(t, l, "first")
	for i := range 2 * maxFreeEntries {
		addPods(t, l, fmt.Sprint(i))
		deletePods(t, l, fmt.Sprint(i))
	}
	require.LessOrEqual(t, len(l.history.uses), maxFreeEntries+4)
	deletePods(t, l, "first")
	require.Equal(t, []int{2}, addPods(t, l, "first"))
}
