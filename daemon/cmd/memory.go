package cmd

import (
	"context"
	"math"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"time"

	"github.com/weirnet/weir/pkg/wait"
)

// quietFor is the time without a garbage collection after which the agent returns unused
// memory to the node.
const quietFor = 10 * time.Second

// startHeap is how many bytes count as in use during the start. The heap of a large node would
// otherwise be collected 30 times while it grows, which took a quarter of the start's CPU time.
const startHeap = 32 << 20

// manageHeap delays the collections of the start, then calls giveBack.
func manageHeap(ctx context.Context) {
	if debug.SetMemoryLimit(-1) == math.MaxInt64 { // GOMEMLIMIT would count the ballast
		ballast := make([]byte, startHeap) // never written, so it takes no memory of the node
		wait.Sleep(ctx, quietFor)
		runtime.KeepAlive(ballast)
	}
	giveBack(ctx, readHeap, freeHeap)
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
		quiet := now.collections == last.collections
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
