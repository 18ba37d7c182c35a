package endpoint

import (
	"context"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/endpoint/regeneration"
	"github.com/weirnet/weir/pkg/identity"
)

// queued returns an endpoint whose builds have a class.
func queued(id uint16, c class, number identity.NumericIdentity) *Endpoint {
	e, row := &Endpoint{ID: id}, &Row{Restored: c == classRestore, Wish: Wish{Identity: number}}
	if c == classPolicy {
		row.Layout = &regeneration.Layout{}
	}
	e.pub.Store(&publication{row: row})
	return e
}

// served takes n builds and returns the letters of their classes. If again is set, each
// endpoint asks for another build at once.
func served(t *testing.T, q *BuildQueue, n int, again bool) (order string) {
	for range n {
		b, err := q.Next(t.Context())
		require.NoError(t, err)
		q.Done(b)
		if again {
			q.Enqueue(b.Endpoint, regeneration.LevelPolicy, "")
		}
		order += string("APR"[b.class])
	}
	return order
}

func TestQueueServesAddsFirstAndStarvesNoClass(t *testing.T) {
	q := NewBuildQueue(1)
	fill := func() {
		for _, c := range []class{classRestore, classPolicy, classAdd} {
			for range 2 {
				q.Enqueue(queued(1, c, 256), regeneration.LevelPolicy, "")
			}
		}
	}
	fill()
	require.Equal(t, "AAPPRR", served(t, q, 6, false))
	fill()
	require.Equal(t, "AAPAAPR"+"APAAPAR"+"PAAPAAR", served(t, q, 21, true))
}

func TestQueueKeepsANewIdentityBehindRestoredEndpoints(t *testing.T) {
	q := NewBuildQueue(1)
	for _, e := range []*Endpoint{queued(1, classRestore, 256), queued(2, classRestore, 257), queued(3, classAdd, 300), queued(4, classAdd, 257), queued(5, classPolicy, 301)} {
		q.Enqueue(e, regeneration.LevelPolicy, "")
	}
	require.Equal(t, "ARRAP", served(t, q, 5, false))
}

func TestQueueMergesAndKeepsTheOrder(t *testing.T) {
	q := NewBuildQueue(3)
	a, b := queued(1, classAdd, 0), queued(2, classAdd, 0)
	q.Enqueue(a, regeneration.LevelPolicy, "one")
	q.Enqueue(b, regeneration.LevelPolicy, "other")
	q.Enqueue(a, regeneration.LevelLoad, "two")
	q.Enqueue(a, regeneration.LevelPolicy, "one")
	first, err := q.Next(t.Context())
	require.NoError(t, err)
	require.Equal(t, a, first.Endpoint)
	require.Equal(t, regeneration.LevelLoad, first.Level)
	require.Equal(t, []string{"one", "two"}, first.Reasons)
	second, err := q.Next(t.Context())
	require.NoError(t, err)
	require.Equal(t, b, second.Endpoint)
	q.Done(first)
	q.Done(second)
	waiting, running := q.Load()
	require.Zero(t, waiting+running)
}

func TestQueueBuildsAnEndpointOnceAtATimeAndDoesNotBlockOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := NewBuildQueue(2)
		a, b := queued(1, classAdd, 0), queued(2, classAdd, 0)
		q.Enqueue(a, regeneration.LevelPolicy, "")
		first, err := q.Next(t.Context())
		require.NoError(t, err)
		q.Enqueue(a, regeneration.LevelPolicy, "again")
		q.Enqueue(b, regeneration.LevelPolicy, "")
		second, err := q.Next(t.Context())
		require.NoError(t, err)
		require.Equal(t, b, second.Endpoint, "it overtakes the endpoint that is being built")
		q.Done(second)

		got := make(chan *Build)
		go func() { n, _ := q.Next(t.Context()); got <- n }()
		synctest.Wait()
		select {
		case <-got:
			t.Fatal("a second build of one endpoint was handed out")
		default:
		}
		q.Done(first)
		third := <-got
		require.Equal(t, a, third.Endpoint)
		q.Done(third)
	})
}

func TestQueueKeepsTheLimit(t *testing.T) {
	q := NewBuildQueue(3)
	var running, most, done atomic.Int32
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	var wg sync.WaitGroup
	for range 8 {
		wg.Add(1)
		go func() {
			defer wg.Done()
			for {
				b, err := q.Next(ctx)
				if err != nil {
					return
				}
				n := running.Add(1)
				for m := most.Load(); n > m && !most.CompareAndSwap(m, n); m = most.Load() {
				}
				runtime.Gosched()
				running.Add(-1)
				q.Done(b)
				if done.Add(1) == 200 {
					cancel()
				}
			}
		}()
	}
	for i := range 200 {
		q.Enqueue(queued(uint16(i), classAdd, 0), regeneration.LevelPolicy, "")
	}
	wg.Wait()
	require.LessOrEqual(t, most.Load(), int32(3))
	require.EqualValues(t, 200, done.Load())
	require.GreaterOrEqual(t, DefaultParallel(), 2)
}

func TestQueueCancelDropsTheQueuedAndWaitsForTheRunning(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := NewBuildQueue(2)
		a := queued(1, classAdd, 0)
		require.NoError(t, q.Cancel(t.Context(), a), "nothing to cancel")
		q.Enqueue(a, regeneration.LevelPolicy, "")
		b, err := q.Next(t.Context())
		require.NoError(t, err)
		q.Enqueue(a, regeneration.LevelPolicy, "again")
		done := make(chan error)
		go func() { done <- q.Cancel(t.Context(), a) }()
		synctest.Wait()
		require.ErrorIs(t, b.Context.Err(), context.Canceled)
		select {
		case <-done:
			t.Fatal("Cancel did not wait for the running build")
		default:
		}
		q.Done(b)
		require.NoError(t, <-done)
		waiting, running := q.Load()
		require.Zero(t, waiting+running)
	})
}

func TestQueueShutdown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := NewBuildQueue(1)
		q.Enqueue(queued(1, classAdd, 0), regeneration.LevelPolicy, "")
		b, err := q.Next(t.Context())
		require.NoError(t, err)
		got := make(chan error)
		go func() { _, err := q.Next(t.Context()); got <- err }()
		synctest.Wait()
		q.Close()
		require.ErrorIs(t, <-got, ErrQueueClosed)
		require.Error(t, b.Context.Err())
		q.Done(b)
		q.Enqueue(queued(2, classAdd, 0), regeneration.LevelPolicy, "")
		waiting, _ := q.Load()
		require.Zero(t, waiting)
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		_, err = NewBuildQueue(1).Next(ctx)
		require.ErrorIs(t, err, context.Canceled)
	})
}
