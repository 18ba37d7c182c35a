package cmd

import (
	"bytes"
	"os"
	"runtime"
	"runtime/debug"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
	"unsafe"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"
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
			did  heap // since the step before; sizes in 16 KiB
			want bool
		}{
			{"a burst begins", heap{3, 5000, 1000}, false},
			{"the burst goes on", heap{1, 1000, 1000}, false},
			{"the burst goes on between two collections", heap{0, 1000, 1000}, false},
			{"the burst is over", heap{0, 0, 1000}, true},
			{"there is a little garbage", heap{0, 200, 1000}, false},
			{"the garbage has added up", heap{0, 200, 1000}, true},
			{"the runtime collects by the clock", heap{1, 10, 1000}, false},
			{"that left little to return", heap{0, 10, 1000}, false},
			{"a collection finds that half of the heap is no longer used", heap{1, 10, 500}, false},
			{"that left much to return", heap{0, 0, 500}, true},
			{"a tiny heap has a little garbage", heap{0, 20, 10}, true},
		} {
			mu.Lock()
			now, freed = heap{now.collections + step.did.collections, now.allocated + step.did.allocated<<14, step.did.live << 14}, false
			mu.Unlock()
			time.Sleep(quietFor)
			synctest.Wait()
			require.Equal(t, step.want, freed, step.name)
		}
	})
}

func TestALargeHeapIsCollectedEarlier(t *testing.T) {
	for mib, want := range map[uint64]int{0: 100, 128: 100, 160: 80, 256: 50, 4096: 50} {
		require.Equal(t, want, gcPercent(mib<<20), "%d MiB", mib)
	}
}

func TestEachCollectionIsNoticed(t *testing.T) {
	var calls atomic.Int32
	afterEachCollection(t.Context(), func() { calls.Add(1) })
	require.Eventually(t, func() bool {
		runtime.GC()
		return calls.Load() >= 3
	}, time.Minute, time.Millisecond)
}

func TestTheRuntimeHasTheFiguresOfTheHeap(t *testing.T) {
	before := readHeap()
	freeHeap()
	now := readHeap()
	require.Greater(t, now.collections, before.collections)
	require.NotZero(t, now.live)
	require.NotZero(t, now.allocated)
}

func TestABallastTakesNoMemoryEvenIfItsPagesWereUsedBefore(t *testing.T) {
	defer debug.SetGCPercent(debug.SetGCPercent(-1))
	runtime.KeepAlive(bytes.Repeat([]byte{1}, 2*spareHeap))
	runtime.GC()
	ballast := newBallast(spareHeap)
	resident := make([]byte, spareHeap/os.Getpagesize())
	_, _, errno := unix.Syscall(unix.SYS_MINCORE, uintptr(unsafe.Pointer(&ballast[0])), spareHeap, uintptr(unsafe.Pointer(&resident[0])))
	require.Zero(t, errno)
	require.Less(t, bytes.Count(resident, []byte{1}), len(resident)/4) // huge pages may reach into it
}
