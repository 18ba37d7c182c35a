package k8s

import (
	"cmp"
	"context"
	"errors"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"
	utilnet "k8s.io/apimachinery/pkg/util/net"

	"github.com/weirnet/weir/pkg/util/wait"
)

// checkEvery is the time between two checks whether the store of a Resource has gone back, which
// a watch does not notice.
const checkEvery = 2 * time.Minute

// watchAfter calls take for each change after a resource version. It resumes the watch after a short
// interruption, of which it tells interrupted, with nil at its end. It fails if a list is needed.
func (r Resource[T]) watchAfter(ctx context.Context, version string, interrupted func(error), take func(v T, deleted bool)) error {
	return r.eventsAfter(ctx, version, interrupted, func(event string, v *T) {
		if event != "BOOKMARK" {
			take(*v, event == "DELETED")
		}
	})
}

// eventsAfter is watchAfter for a caller that wants the bookmarks too.
func (r Resource[T]) eventsAfter(ctx context.Context, version string, interrupted func(error), take func(event string, v *T)) error {
	var newest atomic.Value // the version of the last event
	newest.Store(version)
	check := func(ctx context.Context) error {
		seen := newest.Load().(string)
		now, err := r.currentVersion(ctx)
		if older(now, seen) {
			return errReplaced
		}
		return err
	}
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() (err error) {
		var failed trouble
		opened := func() { failed = trouble{}; interrupted(nil) }
		for pause := (backoff{}); ctx.Err() == nil; pause.waitToResume(ctx, err) {
			if err != nil {
				err = check(ctx)
			}
			if err == nil {
				err = r.watch(ctx, newest.Load().(string), opened, func(event string, v *T) {
					newest.Store(meta(v).GetResourceVersion())
					take(event, v)
				})
			}
			if err == nil {
				continue
			}
			if failed.set(err); !resumable(err) || time.Since(failed.since) > resumeWithin {
				return err
			}
			interrupted(err)
		}
		return ctx.Err()
	})
	g.Go(func() error {
		for wait.Sleep(ctx, checkEvery) {
			if err := check(ctx); errors.Is(err, errReplaced) {
				return err
			}
		}
		return ctx.Err()
	})
	return g.Wait()
}

// watch is Client.watch with decoded objects.
func (r Resource[T]) watch(ctx context.Context, after string, opened func(), take func(event string, v *T)) error {
	if r.workload != nil {
		return r.watchProtobuf(ctx, after, opened, take)
	}
	return r.c.watch(ctx, r.path, after, opened, func(event string, object []byte) error {
		v, err := decode[T](object)
		if err != nil {
			return errors.Join(errUndecodable, err)
		}
		take(event, &v)
		return nil
	})
}

// currentVersion returns a resource version that has every write which was answered before the call.
func (r Resource[T]) currentVersion(ctx context.Context) (string, error) {
	return r.c.list(ctx, cmp.Or(r.probePath, r.path), "none", func([]byte) error { return nil })
}

var errUndecodable = errors.New("an object cannot be decoded")

// resumable reports whether the server has only throttled or lost the connection. One that refuses
// it has stopped, and may come back with a restored store whose version soon passes the former one.
// That may also have happened behind a connection that was silent until it timed out.
func resumable(err error) bool {
	if utilnet.IsHTTP2ConnectionLost(err) || errors.Is(err, errDeadServer) {
		return false
	}
	return isThrottled(statusOf(err)) ||
		statusOf(err) == 0 && !errors.Is(err, errReplaced) && !errors.Is(err, errUndecodable) && !utilnet.IsConnectionRefused(err)
}
