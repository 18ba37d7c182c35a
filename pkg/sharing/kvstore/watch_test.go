package kvstore

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.etcd.io/etcd/api/v3/etcdserverpb"
	etcd "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"

	"github.com/weirnet/weir/pkg/sharing/store/storetest"
)

// stuckWatches opens streams that deliver nothing more once stuck is set. Other calls are answered.
type stuckWatches struct {
	etcdserverpb.WatchClient
	stuck   atomic.Bool
	streams atomic.Int32
}

type stuckStream struct {
	etcdserverpb.Watch_WatchClient
	of *stuckWatches
}

func (w *stuckWatches) Watch(ctx context.Context, options ...grpc.CallOption) (etcdserverpb.Watch_WatchClient, error) {
	w.streams.Add(1)
	stream, err := w.WatchClient.Watch(ctx, options...)
	return stuckStream{stream, w}, err
}

func (s stuckStream) Recv() (*etcdserverpb.WatchResponse, error) {
	for {
		answer, err := s.Watch_WatchClient.Recv()
		if err != nil || !s.of.stuck.Load() {
			return answer, err
		}
	}
}

func TestASilentWatchWarnsAndResumesWithoutAList(t *testing.T) {
	s := startServer(t)
	reader := s.open(t, "n1")
	watches := &stuckWatches{WatchClient: etcdserverpb.NewWatchClient(reader.client.ActiveConnection())}
	reader.newWatcher = func() etcd.Watcher { return etcd.NewWatchFromWatchClient(watches, reader.client) }
	reader.cfg.Silence = time.Second
	n0, n1 := s.node("n0"), storetest.Start(t, reader)

	time.Sleep(3 * reader.cfg.Silence)
	require.NoError(t, n1.Status().Problem, "a quiet watch is healthy")
	require.EqualValues(t, 1, watches.streams.Load())

	watches.stuck.Store(true)
	e := pod("n0", 1, "a", 300)
	n0.Tell(t, e)
	n1.Await(t, "a new watch that is not confirmed either", func(view) bool { return watches.streams.Load() >= 3 })
	require.True(t, errors.Is(n1.Status().Problem, errSilent), n1.Status().Problem)
	n1.Sees(t)

	watches.stuck.Store(false)
	n1.Sees(t, e)
	n1.Await(t, "the end of the problem", func(v view) bool { return v.Lists == 1 && n1.Status().Problem == nil })
}
