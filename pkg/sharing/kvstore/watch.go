package kvstore

import (
	"context"
	"errors"
	"time"

	etcd "go.etcd.io/etcd/client/v3"

	"github.com/weirnet/weir/pkg/util/wait"
)

// defaultSilence is the default of Config.Silence.
const defaultSilence = 30 * time.Second

var errSilent = errors.New("its watch has fallen silent, as behind a stuck proxy")

// guardedWatch watches the keys with a prefix until ctx ends, and then closes the watcher, so that
// the next watch has a stream of its own. If etcd does not confirm the watch within the limit, or
// its stream falls silent later, it calls end with errSilent. end must cancel ctx.
//
// The stream is tested by opening a second watch on it. A request for progress would not do:
// etcd ignores it while nothing was written since the watch began, and so does its gRPC proxy.
func guardedWatch(ctx context.Context, end context.CancelCauseFunc, w etcd.Watcher, prefix string, from int64, limit time.Duration) etcd.WatchChan {
	open := func(ctx context.Context, options ...etcd.OpOption) etcd.WatchChan {
		late := time.AfterFunc(limit, func() { end(errSilent) })
		defer late.Stop()
		return w.Watch(ctx, prefix, options...) // it returns when etcd has confirmed the watch
	}

	changes := open(ctx, etcd.WithPrefix(), etcd.WithRev(from))
	go func() {
		defer func() { _ = w.Close() }() // it only says that a context has ended
		for wait.Sleep(ctx, limit) {
			test, cancel := context.WithCancel(ctx)
			open(test)
			cancel()
		}
	}()
	return changes
}
