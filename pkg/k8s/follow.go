package k8s

import (
	"context"
	"maps"
	"slices"
	"sync"

	"golang.org/x/sync/errgroup"

	"github.com/weirnet/weir/pkg/wait"
)

// watchAfter calls take for each change after a resource version, until there is an error. It also
// ends if the server's store goes back, which a watch does not notice.
func (r Resource[T]) watchAfter(ctx context.Context, version string, take func(v T, deleted bool)) error {
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error {
		for after, pause := version, (backoff{}); ; pause.wait(ctx) {
			err := r.c.watch(ctx, r.path, after, func() {}, func(event string, object []byte) error {
				v, err := decode[T](object)
				if after = meta(&v).GetResourceVersion(); err == nil && event != "BOOKMARK" {
					take(v, event == "DELETED")
				}
				return err
			})
			if err != nil {
				return err
			}
		}
	})
	g.Go(func() error {
		for last := version; wait.Sleep(ctx, 2*probeEvery); {
			switch now, err := r.c.list(ctx, r.path, "none", func([]byte) error { return nil }); {
			case disconnected(err):
				return err
			case older(now, last):
				return errReplaced
			case err == nil:
				last = now
			}
		}
		return ctx.Err()
	})
	return g.Wait()
}

// Cache holds the objects of a resource. It is safe for concurrent use.
type Cache[T any] struct {
	mu      sync.Mutex
	objects map[string]T // by UID
	err     error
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
	}
	group.Go(func() {
		for pause := (backoff{}); ctx.Err() == nil; pause.wait(ctx) {
			all, version, err := r.list(ctx)
			locked(func() {
				clear(c.objects)
				for _, v := range all {
					put(v, false)
				}
				c.err = err
			})
			if err == nil { // the next list tells of a lasting error
				_ = r.watchAfter(ctx, version, func(v T, deleted bool) { locked(func() { put(v, deleted) }) })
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
