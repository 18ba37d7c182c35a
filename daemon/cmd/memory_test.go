package cmd

import (
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func TestMemoryIsReturnedAtRestIfThereIsMuchToReturn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var mu sync.Mutex
		var now heap
		freed := false
		read := func() heap {
			mu.Lock()
			defer mu.Unlock()
			return now
		}
		go giveBack(t.Context(), read, func() {
			mu.Lock()
			defer mu.Unlock()
			freed = true
			now.collections++
		})
		synctest.Wait()
		for _, step := range []struct {
			name string
			did  heap // since the step before
			want bool
		}{
			{"a burst begins", heap{3, 5000, 1000}, false},
			{"the burst goes on", heap{1, 1000, 1000}, false},
			{"the burst is over", heap{0, 0, 1000}, true},
			{"there is a little garbage", heap{0, 200, 1000}, false},
			{"the garbage has added up", heap{0, 200, 1000}, true},
			{"the runtime collects by the clock", heap{1, 10, 1000}, false},
			{"that left little to return", heap{0, 10, 1000}, false},
			{"a collection finds that half of the heap is no longer used", heap{1, 10, 500}, false},
			{"that left much to return", heap{0, 0, 500}, true},
		} {
			mu.Lock()
			now, freed = heap{now.collections + step.did.collections, now.allocated + step.did.allocated, step.did.live}, false
			mu.Unlock()
			time.Sleep(quietFor)
			synctest.Wait()
			require.Equal(t, step.want, freed, step.name)
		}
	})
}

func TestTheRuntimeHasTheFiguresOfTheHeap(t *testing.T) {
	before := readHeap()
	freeHeap()
	now := readHeap()
	require.Greater(t, now.collections, before.collections)
	require.NotZero(t, now.live)
	require.NotZero(t, now.allocated)
}
