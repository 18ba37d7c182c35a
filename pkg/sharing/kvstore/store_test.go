package kvstore

import (
	"context"
	"errors"
	"net"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	etcd "go.etcd.io/etcd/client/v3"

	"github.com/weirnet/weir/operator/certs"
	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/sharing/store"
	"github.com/weirnet/weir/pkg/sharing/store/storetest"
)

var set, pod = storetest.Set, storetest.Endpoint

type view = storetest.View

func TestContract(t *testing.T) {
	s := startServer(t)
	storetest.Run(t, storetest.Backend{Open: func(t *testing.T, node string) store.Store { return s.open(t, node) }, Wipe: s.wipe})
}

func TestT8ARevokedLeaseIsReplaced(t *testing.T) {
	s := startServer(t)
	writer := s.open(t, "n0")
	n0, n1, e := storetest.Start(t, writer), s.node("n1"), pod("n0", 1, "a", 300)
	for round := range 2 {
		n0.Number(t, set("a"), 300)
		n0.Tell(t, e)
		n1.Sees(t, e)
		require.EqualValues(t, 1, s.do(etcd.OpGet(s.keys().users(300)+"n0")).Get().Count)
		_, err := s.admin.Revoke(t.Context(), etcd.LeaseID(writer.lease.Load()))
		require.NoError(t, err)
		n1.Sees(t)
		if round == 1 { // a write may notice it before the check does
			n0.Tell(t, e)
		}
		n0.Await(t, "the loss", func(v view) bool { return v.Lost == round+1 && v.Replaced == 0 })
	}
	n1.Sees(t, e)
}

// tampered is a watch that loses events, or stands still.
type tampered struct {
	drop  atomic.Int32
	pause sync.RWMutex // no new watch starts while it is locked
}

type tamperedWatcher struct {
	etcd.Watcher
	*tampered
}

func (w tamperedWatcher) Watch(ctx context.Context, key string, options ...etcd.OpOption) etcd.WatchChan {
	w.pause.RLock()
	defer w.pause.RUnlock()
	in, out := w.Watcher.Watch(ctx, key, options...), make(chan etcd.WatchResponse)
	go func() {
		defer close(out)
		for answer := range in {
			if len(answer.Events) == 0 || !w.drop.CompareAndSwap(1, 0) {
				select {
				case out <- answer:
				case <-ctx.Done():
				}
			}
		}
	}()
	return out
}

func (s *server) tamperedNode(name string) (storetest.Node, *tampered) {
	reader := s.open(s.t, name)
	w := &tampered{}
	reader.newWatcher = func() etcd.Watcher { return tamperedWatcher{etcd.NewWatcher(reader.client), w} }
	reader.cfg.Count = time.Nanosecond
	return storetest.Start(s.t, reader), w
}

func TestT24ALostEventIsFoundAndCounted(t *testing.T) {
	s := startServer(t)
	n0 := s.node("n0")
	n1, watch := s.tamperedNode("n1")
	for i, all := range [][]store.Endpoint{{pod("n0", 1, "a", 300)}, nil} {
		watch.drop.Store(1)
		n0.Tell(t, all...)
		n1.Sees(t, all...)
		require.Greater(t, n1.Status().Mended, i)
	}
}

func TestARestartLosesNothingAndACompactionIsListedOver(t *testing.T) {
	s := startServer(t)
	n0, a, b := s.node("n0"), pod("n0", 1, "a", 300), pod("n0", 2, "b", 301)
	n1, watch := s.tamperedNode("n1")
	n0.Tell(t, a)
	n1.Sees(t, a)
	watch.pause.Lock()
	s.kill()
	n1.Await(t, "the problem", func(view) bool { return n1.Status().Problem != nil })
	n1.Sees(t, a)
	s.start()
	n0.Tell(t, b)
	_, err := s.admin.Compact(t.Context(), s.do(etcd.OpPut("later", "")).Put().Header.Revision)
	watch.pause.Unlock()
	require.NoError(t, err)
	n1.Sees(t, b)
	n1.Await(t, "a second list of the same store", func(v view) bool { return v.Lists > 1 && v.Lost == 0 && n1.Status().Problem == nil })
}

func TestASnapshotAndARemovalOfAllKeysAreLosses(t *testing.T) {
	s := startServer(t)
	n0, snapshot := s.node("n0"), filepath.Join(t.TempDir(), "data")
	s.kill()
	require.NoError(t, os.CopyFS(snapshot, os.DirFS(s.data())))
	s.start()
	n0.Number(t, set("a"), 300)
	n0.Await(t, "the number", func(v view) bool { return len(v.Identities) == 1 })
	s.kill()
	require.NoError(t, os.RemoveAll(s.data()))
	require.NoError(t, os.CopyFS(s.data(), os.DirFS(snapshot)))
	s.start()
	n0.Await(t, "the snapshot", func(v view) bool { return v.Replaced == 1 && len(v.Identities) == 0 })
	n0.Number(t, set("a"), 300)
	n0.Await(t, "the number", func(v view) bool { return len(v.Identities) == 1 })
	s.do(etcd.OpDelete("weir/", etcd.WithPrefix()))
	n0.Await(t, "the removal", func(v view) bool {
		require.False(t, v.Replaced == 1 && len(v.Identities) == 0, "it was reported as a change")
		return v.Replaced == 2 && len(v.Identities) == 0
	})
}

func TestEndpointsOfAFormerEpochCountOnlyWhenTheyAreWrittenAgain(t *testing.T) {
	s := startServer(t)
	n0, e := s.node("n0"), pod("n0", 1, "a", 300)
	n0.Tell(t, e)
	n0.Sees(t, e)
	s.do(etcd.OpPut(s.keys().epoch(), "after a snapshot"))
	n0.Await(t, "a list without it", func(v view) bool { return v.Replaced == 1 && len(v.Endpoints) == 0 })
	n0.Tell(t, e)
	n0.Sees(t, e)
}

func TestALeaseThatEndsDuringAnOutageIsALossOfAll(t *testing.T) {
	s := startServer(t)
	var cut atomic.Bool
	reader := s.open(t, "n0")
	reader.client.KV = cutKV{reader.client.KV, &cut}
	n0, e := storetest.Start(t, reader), pod("n0", 1, "a", 300)
	n0.Tell(t, e)
	n0.Sees(t, e)
	cut.Store(true)
	n0.Await(t, "the outage", func(view) bool { return errors.Is(n0.Status().Problem, errCut) })
	_, err := s.admin.Revoke(t.Context(), etcd.LeaseID(reader.lease.Load()))
	require.NoError(t, err)
	cut.Store(false)
	n0.Await(t, "the removal", func(v view) bool {
		require.False(t, v.Replaced == 0 && len(v.Endpoints) == 0, "it was reported as a change")
		return len(v.Endpoints) == 0
	})
}

var errCut = errors.New("cut")

// cutKV fails to read while cut is set.
type cutKV struct {
	etcd.KV
	cut *atomic.Bool
}

func (c cutKV) Get(ctx context.Context, key string, options ...etcd.OpOption) (*etcd.GetResponse, error) {
	if c.cut.Load() {
		return nil, errCut
	}
	return c.KV.Get(ctx, key, options...)
}

func TestDamagedKeysAreCountedOrMended(t *testing.T) {
	s := startServer(t)
	n0, k, e := s.node("n0"), s.keys(), pod("n0", 1, "a", 300)
	n0.Number(t, set("a"), 300)
	n0.Tell(t, e)
	n0.Sees(t, e)
	for key, text := range map[string]string{
		k.endpoint(e.Key()): "{", k.ofNode("n1") + "10.0.0.1": `{"node":"n0","addresses":["10.0.0.1"]}`, k.numbers() + "1": "k8s:a=b;", k.number(400): "", k.state() + "newer": "kind",
		k.ofNode("") + "10.0.0.2": `{"node":"","addresses":["10.0.0.2"]}`,
	} {
		s.do(etcd.OpPut(key, text))
	}
	n0.Await(t, "the damage", func(view) bool { return n0.Status().Damaged == 5 })
	n0.Sees(t, e)
	s.do(etcd.OpDelete(k.number(300)))
	require.EqualValues(t, 300, n0.Number(t, set("a"), 0))
	s.do(etcd.OpPut(k.labels(store.SetName(set("b"))), "300"))
	require.EqualValues(t, 301, n0.Number(t, set("b"), 301), "300 has another set")
}

func TestOnlyUnusedNumbersAreCollected(t *testing.T) {
	s := startServer(t)
	n0, n1 := s.node("n0"), s.node("n1")
	c, err := NewCollector(s.Access, time.Nanosecond)
	require.NoError(t, err)
	defer c.Close()
	round := func() int {
		removed, err := c.Round(t.Context())
		assert.NoError(t, err)
		return removed
	}
	n0.Number(t, set("a"), 300)
	n1.Number(t, set("a"), 300)
	n1.Number(t, set("b"), 3000)
	require.NoError(t, n0.Release(t.Context(), 300))
	require.Zero(t, round()+round(), "n1 uses both")
	require.NoError(t, n1.Release(t.Context(), 300))
	require.Zero(t, round(), "it is seen for the first time")
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	_, err = c.Round(ended)
	require.Error(t, err)
	require.Zero(t, round(), "T15: the time begins again after a failure")
	require.Equal(t, 1, round())
	n0.Await(t, "the removal", func(v view) bool { return v.Identities[300] == nil && v.Identities[3000] != nil })
	require.NotEqual(t, identity.NumericIdentity(300), n0.Number(t, set("c"), 300), "the number rests")

	for i := range 50 { // its own set takes the number back, also in a race with the collector
		require.EqualValues(t, 300, n0.Number(t, set("a"), 300))
		require.NoError(t, n0.Release(t.Context(), 300))
		round()
		var race sync.WaitGroup
		race.Go(func() { round() })
		time.Sleep(time.Duration(i) * 50 * time.Microsecond)
		n0.Number(t, set("a"), 300)
		race.Wait()
		require.EqualValues(t, 1, s.do(etcd.OpGet(s.keys().number(300))).Get().Count, "a number in use was removed")
	}
}

func TestTLS(t *testing.T) {
	t.Parallel()
	s := newServer(t)
	folder := func(authority string) string {
		out := t.TempDir()
		_, err := certs.SyncFolder(authority, out, []string{"127.0.0.1"}, time.Now())
		require.NoError(t, err)
		return out
	}
	authority := t.TempDir()
	own := folder(authority)
	free, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	url := "https://" + free.Addr().String()
	free.Close()
	s.flags = []string{"--listen-client-urls=" + url,
		"--advertise-client-urls=" + url, "--client-cert-auth", "--trusted-ca-file=" + own + "/ca.crt", "--cert-file=" + own + "/tls.crt", "--key-file=" + own + "/tls.key"}
	s.Access = Access{Endpoints: []string{url}, Certificates: folder(authority)}
	s.start()
	var dialed atomic.Bool // a host policy recognizes the agent by its dialer
	s.Dial = func(ctx context.Context, network, address string) (net.Conn, error) {
		dialed.Store(true)
		return new(net.Dialer).DialContext(ctx, network, address)
	}
	require.EqualValues(t, 300, s.node("n0").Number(t, set("a"), 300))
	require.True(t, dialed.Load())

	s.Certificates = folder(t.TempDir())
	stranger := s.open(t, "n1")
	defer stranger.client.Close()
	ctx, cancel := context.WithTimeout(t.Context(), 300*time.Millisecond)
	defer cancel()
	_, err = stranger.Claim(ctx, set("a"), 300)
	require.Error(t, err)
}
