package cmd

import (
	"context"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"time"

	"github.com/weirnet/weir/pkg/wait"
)

// quietFor is the time without a garbage collection after which the agent returns unused
// memory to the node.
const quietFor = 10 * time.Second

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
		if quiet && taken > now.live+now.live/4 {
			free()
			now = read()
			freed = now
		}
		last = now
	}
}
