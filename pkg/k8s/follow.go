package k8s

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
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
	var newest atomic.Value // the version of the last event
	newest.Store(version)
	check := func(ctx context.Context) error {
		seen := newest.Load().(string)
		now, err := r.c.list(ctx, r.path, "none", func([]byte) error { return nil })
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
				err = r.c.watch(ctx, r.path, newest.Load().(string), opened, func(event string, object []byte) error {
					v, err := decode[T](object)
					if err != nil {
						return errors.Join(errUndecodable, err)
					}
					if newest.Store(meta(&v).GetResourceVersion()); event != "BOOKMARK" {
						take(v, event == "DELETED")
					}
					return nil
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

var errUndecodable = errors.New("an object cannot be decoded")

// resumable reports whether the server has only throttled or lost the connection. One that refuses
// it has stopped, and may come back with a restored store whose version soon passes the former one.
// That may also have happened behind a connection that was silent until its pings failed.
func resumable(err error) bool {
	if utilnet.IsHTTP2ConnectionLost(err) {
		return false
	}
	return isThrottled(statusOf(err)) ||
		statusOf(err) == 0 && !errors.Is(err, errReplaced) && !errors.Is(err, errUndecodable) && !utilnet.IsConnectionRefused(err)
}

// Cache holds the objects of a resource. It is safe for concurrent use.
type Cache[T any] struct {
	mu      sync.Mutex
	objects map[string]T // by UID
	err     error
	listed  bool
	changes uint64
}

// Cache follows the resource until ctx ends, in a goroutine of the group.
func (r Resource[T]) Cache(ctx context.Context, group *sync.WaitGroup) *Cache[T] {
	c := &Cache[T]{objects: map[string]T{}}
	put := func(v T, deleted bool) {
		if uid := string(meta(&v).GetUID()); deleted {
			delete(c.objects, uid)
		} else {
			c.objects[uid] = v
		}
	}
	locked := func(change func()) {
		c.mu.Lock()
		defer c.mu.Unlock()
		change()
		c.changes++
	}
	group.Go(func() {
		for pause := (backoff{}); ctx.Err() == nil; pause.wait(ctx) {
			all, version, err := r.list(ctx)
			locked(func() {
				clear(c.objects)
				for _, v := range all {
					put(v, false)
				}
				c.err, c.listed = err, true
			})
			if err == nil { // the next list tells of a lasting error
				_ = r.watchAfter(ctx, version, func(error) {}, func(v T, deleted bool) { locked(func() { put(v, deleted) }) })
			}
		}
	})
	return c
}

// All returns the objects, which must not be changed, or the error of the last list. Before the
// first list there are none.
func (c *Cache[T]) All() ([]T, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Collect(maps.Values(c.objects)), c.err
}

// Listed reports whether the first list has ended.
func (c *Cache[T]) Listed() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.listed
}

// Revision returns a number that grows with each change of what All returns.
func (c *Cache[T]) Revision() uint64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.changes
}
