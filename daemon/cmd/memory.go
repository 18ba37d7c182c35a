package cmd

import (
	"context"
	"math"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"time"

	"golang.org/x/sys/unix"

	"github.com/weirnet/weir/pkg/util/wait"
)

// quietFor is the time with little work after which the agent returns unused
// memory to the node.
const quietFor = 10 * time.Second

// smallestBurst is how many bytes an agent with a small heap may allocate in that time.
const smallestBurst = 4 << 20

// spareHeap is how many bytes count as in use besides the agent's own, so that a busy agent
// collects its garbage less often. Each collection delays a CNI ADD by some milliseconds, and
// without these bytes, collections took a quarter of the CPU time of a large node's start.
const spareHeap = 32 << 20

// newBallast returns bytes that take no memory of the node.
func newBallast(size int) []byte {
	b := make([]byte, size)
	_ = unix.Madvise(b, unix.MADV_DONTNEED) // the runtime has written zeros, if it had used these pages before
	return b
}

// manageHeap makes collections rare while the agent is busy, and returns the memory afterwards.
func manageHeap(ctx context.Context) {
	var ballast []byte
	if debug.SetMemoryLimit(-1) == math.MaxInt64 { // GOMEMLIMIT would count the ballast
		ballast = newBallast(spareHeap)
	}
	giveBack(ctx, func() heap {
		h := readHeap()
		if h.live -= min(h.live, uint64(len(ballast))); h.live > 2*spareHeap {
			ballast = nil // such a heap is collected rarely anyway, and the ballast would only add garbage
		}
		return h
	}, freeHeap)
	runtime.KeepAlive(ballast)
}

// heap holds the Go runtime's figures of the heap.
type heap struct {
	collections uint64 // since the start
	allocated   uint64 // bytes since the start
	live        uint64 // bytes that the last collection found in use
}

func readHeap() heap {
	s := []metrics.Sample{{Name: "/gc/cycles/total:gc-cycles"}, {Name: "/gc/heap/allocs:bytes"}, {Name: "/gc/heap/live:bytes"}}
	metrics.Read(s)
	return heap{s[0].Value.Uint64(), s[1].Value.Uint64(), s[2].Value.Uint64()}
}

// freeHeap returns all unused memory to the node.
func freeHeap() {
	runtime.GC() // the buffers in a sync.Pool outlive one collection
	debug.FreeOSMemory()
}

// giveBack calls free after each burst of work, and when the regular work of an idle agent
// has left much garbage. The Go runtime alone would keep about as much unused memory as the
// agent uses.
func giveBack(ctx context.Context, read func() heap, free func()) {
	last, freed := read(), heap{}
	for {
		if !wait.Sleep(ctx, quietFor) {
			return
		}
		now := read()
		// Because of the ballast, a burst may pass without a collection.
		quiet := now.collections == last.collections && now.allocated-last.allocated < max(now.live, smallestBurst)
		// The size of the heap decides what is much, because the time of a collection grows
		// with it.
		taken := freed.live + now.allocated - freed.allocated
		if quiet && (freed == heap{} || taken > now.live+now.live/4) {
			free()
			now = read()
			freed = now
		}
		last = now
	}
}
