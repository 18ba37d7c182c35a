package k8s

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"reflect"
	"slices"
	"sync"
	"time"

	"k8s.io/apimachinery/pkg/types"

	"github.com/weirnet/weir/pkg/util/wait"
)

const (
	// listEvery is the time between the lists of a cache that may list its resource, but not watch it.
	listEvery = time.Minute

	// The time that CatchUp gives the watch before it asks for a list. It grows with the cost of that list.
	patiencePerObject = time.Millisecond
	longestPatience   = 15 * time.Second
)

// Cache holds the objects of a resource, or what is needed of each. It is safe for concurrent use.
// Its objects are shared, and nobody may change them.
type Cache[T any] struct {
	path           string
	currentVersion func(context.Context) (string, error)

	mu        sync.Mutex
	objects   map[types.UID]*T // a failed list leaves them, so that the next one can tell what has changed
	version   string           // of the last list, event or bookmark
	err       error            // of the last list
	unwatched error            // why the last watch was forbidden
	changes   uint64
	listeners []func(before, after *T)

	listsBegun, listsEnded int
	listAgain              context.CancelFunc // ends the watch, or the pause after it
}

// Cache follows the resource until ctx ends, in a goroutine of the group.
func (r Resource[T]) Cache(ctx context.Context, group *sync.WaitGroup) *Cache[T] {
	return Reduced(ctx, group, r, func(v *T) T { return *v })
}

// Reduced is Resource.Cache, but keeps only what reduce makes of each object. That is called as soon as the object
// is decoded, so no list is ever in memory as a whole. An event that leaves its result as it was is no change.
func Reduced[T, V any](ctx context.Context, group *sync.WaitGroup, r Resource[T], reduce func(*T) V) *Cache[V] {
	f := cacheFiller[T, V]{resource: r, reduce: reduce, cache: &Cache[V]{path: r.path, currentVersion: r.currentVersion, listAgain: func() {}}}
	group.Go(func() {
		for pause := (backoff{}); ctx.Err() == nil; {
			f.listAndWatch(ctx, &pause)
		}
	})
	return f.cache
}

// All returns the objects, or the error of the last list. Before the first list there are none.
func (c *Cache[T]) All() ([]T, error) {
	shared, err := c.Shared()
	all := slices.Grow([]T(nil), len(shared))
	for _, v := range shared {
		all = append(all, *v)
	}
	return all, err
}

// Shared is All without copies.
func (c *Cache[T]) Shared() ([]*T, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.err != nil {
		return nil, c.err
	}
	return slices.AppendSeq(make([]*T, 0, len(c.objects)), maps.Values(c.objects)), nil
}

// Err returns the error of the last list.
func (c *Cache[T]) Err() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.err
}

// Unwatched returns an error while the right to watch is missing. The cache then lists once a minute.
func (c *Cache[T]) Unwatched() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.unwatched
}

// Listed reports whether the first list has ended.
func (c *Cache[T]) Listed() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.listsEnded > 0
}

// Revision returns a number that grows with each change of what All returns.
func (c *Cache[T]) Revision() uint64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.changes
}

// OnChange calls the listener for each present object, and from then on for each change. before is nil for a new
// object, and after for a deleted one. A list reports only its differences, deletions first, and a failed one none.
//
// The listener runs under the cache's lock, so it must be quick, and may not call the cache.
func (c *Cache[T]) OnChange(listener func(before, after *T)) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, v := range c.objects {
		listener(nil, v)
	}
	c.listeners = append(c.listeners, listener)
}

// CatchUp returns nil once the cache has every write that was answered before the call.
//
// It asks the server for its resource version, and waits until the watch has passed that. A quiet watch cannot
// be told from a stuck one, so after a while it makes the cache list again.
func (c *Cache[T]) CatchUp(ctx context.Context) error {
	c.mu.Lock()
	known, earlierLists := c.version, c.listsBegun
	c.mu.Unlock()

	wanted, err := c.currentVersion(ctx)
	if err != nil {
		return fmt.Errorf("list %s: %w", c.path, err)
	}
	isSameStore := !older(wanted, known)

	watchedSince := time.Now()
	look := func() (done bool, err error) {
		c.mu.Lock()
		defer c.mu.Unlock()
		switch patience := min(time.Duration(len(c.objects))*patiencePerObject, longestPatience); {
		case c.listsEnded > earlierLists:
			return true, c.err
		case isSameStore && c.err == nil && (c.version == wanted || older(wanted, c.version)):
			return true, nil
		case c.listsBegun > c.listsEnded:
			watchedSince = time.Now()
		case time.Since(watchedSince) >= patience:
			c.listAgain()
		}
		return false, nil
	}

	for {
		if done, err := look(); done {
			return err
		}
		if !wait.Sleep(ctx, 10*time.Millisecond) {
			return fmt.Errorf("wait for the resource version %s of %s: %w", wanted, c.path, ctx.Err())
		}
	}
}

func (c *Cache[T]) locked(change func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	change()
}

// unlessKnown returns the cache's own object if that equals v.
func (c *Cache[T]) unlessKnown(uid types.UID, v *T) *T {
	c.mu.Lock()
	defer c.mu.Unlock()
	if known := c.objects[uid]; reflect.DeepEqual(known, v) {
		return known
	}
	return v
}

// put stores an object, or with nil deletes it. Call it with the lock.
func (c *Cache[T]) put(uid types.UID, after *T) {
	before := c.objects[uid]
	if before == after {
		return
	}

	if after == nil {
		delete(c.objects, uid)
	} else {
		c.objects[uid] = after
	}
	c.changes++
	c.notify(before, after)
}

// replace takes a complete list. Call it with the lock.
func (c *Cache[T]) replace(listed map[types.UID]*T) {
	for uid, before := range c.objects {
		if listed[uid] == nil {
			c.notify(before, nil)
		}
	}
	for uid, after := range listed {
		if before := c.objects[uid]; before != after {
			c.notify(before, after)
		}
	}
	c.objects = listed
}

func (c *Cache[T]) notify(before, after *T) {
	for _, listener := range c.listeners {
		listener(before, after)
	}
}

// cacheFiller is the only writer of a cache.
type cacheFiller[T, V any] struct {
	resource Resource[T]
	reduce   func(*T) V
	cache    *Cache[V]
}

// listAndWatch makes one list, watches until another is needed, and pauses.
func (f cacheFiller[T, V]) listAndWatch(ctx context.Context, pause *backoff) {
	c := f.cache
	watching, listAgain := context.WithCancel(ctx)
	defer listAgain()
	c.locked(func() {
		c.listsBegun++
		c.listAgain = listAgain
	})

	version, err := f.list(ctx)
	if err != nil {
		pause.wait(watching)
		return
	}

	// The next list tells of most lasting errors. A missing right to watch would only make it repeat without end.
	opened := func(interruption error) {
		if interruption == nil {
			c.locked(func() { c.unwatched = nil })
		}
	}
	err = f.resource.eventsAfter(watching, version, opened, f.take)
	if statusOf(err) == http.StatusForbidden {
		c.locked(func() { c.unwatched = fmt.Errorf("watch %s: %w", c.path, err) })
		wait.Sleep(watching, listEvery)
	}
	pause.wait(watching)
}

func (f cacheFiller[T, V]) list(ctx context.Context) (version string, err error) {
	c := f.cache
	listed := map[types.UID]*V{}
	version, err = f.resource.each(ctx, func(object *T) {
		uid := meta(object).GetUID()
		listed[uid] = c.unlessKnown(uid, new(f.reduce(object)))
	})

	c.locked(func() {
		c.listsEnded++
		if err == nil || c.err == nil || err.Error() != c.err.Error() { // a missing CRD is asked for again and again
			c.changes++
		}
		c.version, c.err = version, err
		if err == nil {
			c.replace(listed)
		}
	})
	return version, err
}

func (f cacheFiller[T, V]) take(event string, object *T) {
	c := f.cache
	uid, version := meta(object).GetUID(), meta(object).GetResourceVersion()

	var after *V
	if event == "ADDED" || event == "MODIFIED" {
		after = c.unlessKnown(uid, new(f.reduce(object)))
	}
	c.locked(func() {
		c.version = version
		if event != "BOOKMARK" {
			c.put(uid, after)
		}
	})
}
