package recorder

import (
	"bytes"
	"compress/gzip"
	"context"
	"fmt"
	"log/slog"
	"net/netip"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/weirnet/weir/pkg/flow"
	"github.com/weirnet/weir/pkg/flow/drop"
	"github.com/weirnet/weir/pkg/health"
	"github.com/weirnet/weir/pkg/history"
	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/labels"
	policytypes "github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/types"
)

// node has open connections to some ports.
type node struct {
	boot string
	open []uint16
}

func (node) Sync(context.Context) error    { return nil }
func (node) SelectedKeys() map[string]bool { return nil }
func (node) Coverage() history.Coverage    { return history.Coverage{Node: "a"} }
func (n node) Position() string            { return n.boot }

func (n node) Connections(report func(*flow.Flow, bool, bool)) error {
	for _, port := range n.open {
		report(verdict(port), true, true)
	}
	return nil
}

func pod(workload string, own ...string) *flow.End {
	all, _ := labels.ParseArray(append(own, "k8s:io.kubernetes.pod.namespace=shop", "k8s:io.cilium.k8s.policy.cluster=default",
		"k8s:io.cilium.k8s.policy.serviceaccount=default", "k8s:io.cilium.k8s.namespace.labels.kubernetes.io/metadata.name=shop")...)
	return &flow.End{Labels: all, Workload: workload, Pod: "shop/" + filepath.Base(workload)}
}

var (
	web, db = pod("Deployment/web", "k8s:app=web"), pod("StatefulSet/db", "k8s:app=db")
	world   = &flow.End{Labels: labels.NewLabelArray(labels.Reserved(labels.NameWorld))}
)

func address(n int) netip.Addr {
	return netip.AddrFrom4([4]byte{10, byte(n >> 16), byte(n >> 8), byte(n)})
}

func verdict(port uint16) *flow.Flow {
	return &flow.Flow{Time: time.Now(), Type: flow.Verdict, Verdict: policytypes.Allow, Protocol: types.ProtoTCP, Direction: policytypes.Egress,
		Source: flow.Peer{End: web, Addr: address(1)}, Destination: flow.Peer{End: db, Addr: address(2), Port: port}}
}

func newRecorder(n node, days int, dir string) *Recorder {
	return New(n, days, dir, health.New(), slog.New(slog.DiscardHandler))
}

// running is a recorder in a bubble of synctest.
type running struct {
	*Recorder
	stop func()
	skew atomic.Int64 // of its clock
}

func start(t *testing.T, n node, days int, dir string) *running {
	ended := make(chan struct{})
	r := &running{Recorder: newRecorder(n, days, dir), stop: sync.OnceFunc(func() { close(ended); synctest.Wait() })}
	r.now = func() time.Time { return time.Now().UTC().Add(time.Duration(r.skew.Load())) }
	go r.Run(ended)
	t.Cleanup(r.stop)
	synctest.Wait()
	return r
}

func pass(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

func (r *running) ask(open bool) *history.Record {
	return r.History(context.Background(), time.Time{}, "", open)
}

func (r *running) gaps() []string { return r.ask(false).Summary("").Gaps }

func (r *running) ports() (ports []int) {
	for _, row := range r.ask(false).Rows() {
		ports = append(ports, int(row.Port))
	}
	return ports
}

func TestRowsEqualThoseOfTheEvents(t *testing.T) {
	get := func(path string, status int) *flow.L7 {
		return &flow.L7{HTTP: &flow.HTTP{Method: "GET", Path: path, Status: status}}
	}
	changes := []func(*flow.Flow){
		func(f *flow.Flow) { f.Time = f.Time.Add(9 * time.Hour) },
		func(f *flow.Flow) { f.Time = f.Time.Add(-time.Hour) },
		func(f *flow.Flow) { f.Source.Port++ },
		func(f *flow.Flow) { f.Destination.Port++ },
		func(f *flow.Flow) { f.Source.End = world },
		func(f *flow.Flow) { f.Destination.End = world },
		func(f *flow.Flow) { f.Source.Addr = f.Source.Addr.Next() },
		func(f *flow.Flow) { f.Destination.Addr = f.Destination.Addr.Next() },
		func(f *flow.Flow) { f.Source.Forwarded = true },
		func(f *flow.Flow) { f.Source.PrefixIdentity = identity.ReservedForwardedIPv4 },
		func(f *flow.Flow) { f.Direction = policytypes.Ingress },
		func(f *flow.Flow) { f.ViaService = true },
		func(f *flow.Flow) { f.Flags ^= flow.Presumed },
		func(f *flow.Flow) { f.Protocol, f.ICMPType = types.ProtoICMP, f.ICMPType+1 },
		func(f *flow.Flow) { f.Type, f.Verdict, f.Reason = flow.Drop, policytypes.Deny, drop.Policy },
		func(f *flow.Flow) { f.Type = flow.Audit },
		func(f *flow.Flow) { f.Reason = drop.InvalidPacket },
		func(f *flow.Flow) { f.L7 = get("/a?secret", 200) },
		func(f *flow.Flow) { f.L7 = get("/a", 101) },
		func(f *flow.Flow) { f.L7 = &flow.L7{TLS: &flow.TLS{ServerName: "a.test"}} },
		func(f *flow.Flow) { f.L7 = &flow.L7{DNS: &flow.DNS{Query: "a.test"}} },
		func(f *flow.Flow) { f.L7 = &flow.L7{DNS: &flow.DNS{Query: "a.test"}, Audit: true} },
	}
	dir := t.TempDir()
	rapid.Check(t, func(t *rapid.T) {
		r, f := newRecorder(node{}, 35, dir), verdict(80)
		r.load()
		f.Time = time.Unix(1e9, 0).UTC()
		var want history.Set
		for _, i := range rapid.SliceOfN(rapid.IntRange(0, len(changes)-1), 10, 50).Draw(t, "changes") {
			changes[i](f)
			r.Observe(f)
			if row, ok := history.RowOf(new(flow.ToEvent(f)), func(string) bool { return false }); ok {
				want.Add(row)
			}
		}
		require.ElementsMatch(t, want.Rows(), r.Rows())
	})
}

func TestTenThousandRunsOfACronJobAreOneRow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := start(t, node{}, 35, t.TempDir())
		for i := range 10_000 {
			f, job := verdict(5432), fmt.Sprint("backup-", time.Now().Unix()/60-int64(i))
			f.Source = flow.Peer{Addr: address(i), End: pod("Job/"+job, "k8s:job-name="+job, "k8s:batch.kubernetes.io/controller-uid="+job)}
			r.Observe(f)
		}
		require.Len(t, r.Rows(), 1)
		require.Equal(t, "CronJob/backup", r.Rows()[0].From.Workload)
	})
}

func TestAnOpenConnectionIsRecordedEachDayAndMarkedOnlyInItsAnswer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		pass(23*time.Hour + 55*time.Minute)
		r := start(t, node{open: []uint16{1}}, 35, t.TempDir())
		pass(10 * time.Minute)
		require.EqualValues(t, 0b11, r.Rows()[0].Days)
		require.True(t, r.ask(true).Rows()[0].OpenDirect)
		require.False(t, r.ask(false).Rows()[0].Open)
	})
}

func TestWithoutAHistoryOnlyOpenConnectionsAreKnown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := start(t, node{open: []uint16{1}}, 0, t.TempDir())
		r.Observe(verdict(2))
		require.Len(t, r.ask(true).Rows(), 1)
		require.Empty(t, r.ports())
		require.Equal(t, []string{"node a: it keeps no history; set history-days"}, r.gaps())
		r.stop()
		require.NoFileExists(t, filepath.Join(r.store.Dir, history.FileName))
	})
}

func TestAnAddressKeepsItsNameAcrossARestart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		for _, names := range [][]string{{"pay.test"}, nil} {
			r, f := start(t, node{}, 35, dir), verdict(443)
			f.Destination.End = &flow.End{Labels: world.Labels, Names: names}
			r.Observe(f)
			require.Len(t, r.Rows(), 1)
			require.Equal(t, f.Time.UTC(), r.Rows()[0].Last)
			r.stop()
			pass(time.Hour)
		}
	})
}

func TestACrashLosesAtMostAMinuteOfNewRowsAndLeavesAGap(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, crashed := start(t, node{boot: "1"}, 35, t.TempDir()), t.TempDir()
		r.Observe(verdict(1))
		pass(90 * time.Second)
		r.Observe(verdict(2))
		require.NoError(t, os.CopyFS(crashed, os.DirFS(r.store.Dir)))
		r = start(t, node{boot: "1"}, 35, crashed)
		require.Equal(t, []int{1}, r.ports())
		require.Equal(t, []string{"node a did not record for 30s"}, r.gaps())
	})
}

func TestLostEventsAndAFullInboxAreGaps(t *testing.T) {
	r := &running{Recorder: newRecorder(node{}, 35, t.TempDir())}
	r.Observe(&flow.Flow{Type: flow.Lost, Lost: 5})
	for port := range uint16(inboxLimit + 2) {
		r.Observe(verdict(port))
	}
	r.load()
	require.Equal(t, []string{"node a lost 7 events"}, r.gaps())
}

func TestThePreviousFileStandsInForADamagedOrOversizeOne(t *testing.T) {
	for _, size := range []int64{0, 100, 1 << 20, 1 << 30} {
		synctest.Test(t, func(t *testing.T) {
			r := start(t, node{boot: "1"}, 35, t.TempDir())
			r.Observe(verdict(1))
			pass(90 * time.Second)
			r.Observe(verdict(2))
			r.stop()
			require.NoError(t, os.Truncate(filepath.Join(r.store.Dir, history.FileName), size))
			r = start(t, node{boot: "1"}, 35, r.store.Dir)
			require.Equal(t, []int{1}, r.ports())
			require.Len(t, r.gaps(), 1)
		})
	}
}

func TestAFileOfANewerVersionIsLeftAlone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var newer bytes.Buffer
		text, path := gzip.NewWriter(&newer), filepath.Join(t.TempDir(), history.FileName)
		_, _ = text.Write([]byte(`{"weirHistory":2,"rows":"other"}`))
		require.NoError(t, text.Close())
		require.NoError(t, os.WriteFile(path, newer.Bytes(), 0o600))
		r := start(t, node{open: []uint16{1}}, 35, filepath.Dir(path))
		require.Equal(t, []int{1}, r.ports())
		require.Contains(t, r.warnings.List()[0].Text, "newer version")
		r.stop()
		after, _ := os.ReadFile(path)
		require.Equal(t, newer.Bytes(), after)
	})
}

func TestTheTimeOfAWrongClockIsAGapAndErasesNoRow(t *testing.T) {
	for _, years := range []time.Duration{-10, 10} {
		synctest.Test(t, func(t *testing.T) {
			r, begin := start(t, node{}, 35, t.TempDir()), time.Now()
			r.Observe(verdict(1))
			for _, skew := range []time.Duration{0, years * 365 * 24 * time.Hour, 0} {
				r.skew.Store(int64(skew))
				pass(10 * time.Minute)
			}
			record := r.History(t.Context(), begin, "shop", false)
			require.Len(t, record.Rows(), 1)
			require.Equal(t, []string{"node a did not record for 11m0s"}, record.Summary("").Gaps)
		})
	}
}

func TestOnlyThePodsBeforeTheFirstAgentPrecedeTheRecord(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		for _, started := range []string{"shop/early", "shop/later"} {
			r := newRecorder(node{}, 35, dir)
			r.StartedPods = func() []string { return []string{started} }
			r.load()
			require.Equal(t, []string{"shop/early"}, r.History(t.Context(), time.Time{}, "", false).Nodes[0].Preceded)
			r.save(true, "")
		}
	})
}

func TestTheKeysOfEventsOutliveARestartAndDifferBetweenNodes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		first := start(t, node{}, 35, dir)
		key := first.Secret().Seal("call-0123456789ab")
		first.stop()

		require.True(t, start(t, node{}, 35, dir).ask(false).Means(key, "call-0123456789ab"))
		require.False(t, start(t, node{}, 35, t.TempDir()).ask(false).Means(key, "call-0123456789ab"))
	})
}
