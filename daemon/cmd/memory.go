package cmd

import (
	"context"
	"math"
	"os"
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

// largeHeap is the size from which the garbage no longer grows with the heap, until it is half of it.
const largeHeap = 128 << 20

// gcPercent returns the value of GOGC for a live heap of some bytes.
func gcPercent(live uint64) int {
	return int(max(50, 100*largeHeap/max(live, largeHeap)))
}

// afterEachCollection calls f soon after each collection of garbage, until ctx ends.
func afterEachCollection(ctx context.Context, f func()) {
	runtime.AddCleanup(new(*byte), func(struct{}) { // an object without pointers could share its block with a live one
		if ctx.Err() == nil {
			afterEachCollection(ctx, f)
			f()
		}
	}, struct{}{})
}

// newBallast returns bytes that take no memory of the node.
func newBallast(size int) []byte {
	b := make([]byte, size)
	_ = unix.Madvise(b, unix.MADV_DONTNEED) // the runtime has written zeros, if it had used these pages before
	return b
}

// manageHeap makes collections of a small heap rare, and those of a large one early. It returns
// the memory after each burst of work.
func manageHeap(ctx context.Context) {
	if os.Getenv("GOGC") == "" {
		afterEachCollection(ctx, func() { debug.SetGCPercent(gcPercent(readHeap().live)) })
	}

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
