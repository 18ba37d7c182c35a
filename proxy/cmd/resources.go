package cmd

import (
	"math"
	"os"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"sync"
	"syscall"
	"time"

	"github.com/weirnet/weir/pkg/proxy/wire"
)

const defaultMemory = 2 << 30 // bytes, unless GOMEMLIMIT is set

// adaptThreads runs the proxy on as few threads as its load needs, unless GOMAXPROCS is set.
// With a spare thread, every hand-off between the goroutines of a request wakes another CPU.
func adaptThreads() {
	if threadsAreFixed() {
		return
	}
	t := threads{count: 1, most: runtime.GOMAXPROCS(1)}
	for used, since := cpuTime(), time.Now(); ; used, since = cpuTime(), time.Now() {
		time.Sleep(tick)
		before := t.count
		t.observe(float64(cpuTime()-used) / float64(time.Since(since)))
		addThreads(t.count - before)
	}
}

// withSpareThread adds a thread while a long computation runs. On a single thread, each step
// of a request would wait for the scheduler to preempt it, which takes 10 ms or more.
func withSpareThread(compute func()) {
	if !threadsAreFixed() {
		addThreads(1)
		defer addThreads(-1)
	}
	compute()
}

func threadsAreFixed() bool { return os.Getenv("GOMAXPROCS") != "" }

var changingThreads sync.Mutex

func addThreads(n int) {
	changingThreads.Lock()
	defer changingThreads.Unlock()
	runtime.GOMAXPROCS(runtime.GOMAXPROCS(0) + n)
}

// threads doubles its count as soon as the threads are busy, and halves it after a calm second.
type threads struct {
	count, most int
	calm        time.Duration
}

// observe takes the number of CPUs that the process used during the last tick.
func (t *threads) observe(cpus float64) {
	switch t.calm += tick; {
	case cpus > 0.85*float64(t.count):
		t.count, t.calm = min(2*t.count, t.most), 0
	case cpus >= 0.8*float64(t.count/2):
		t.calm = 0
	case t.calm >= time.Second:
		t.count, t.calm = t.count/2, 0
	}
}

func cpuTime() time.Duration {
	var usage syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &usage) // it fails only for wrong arguments
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}

// limitMemory closes HTTP connections while live data exceeds three quarters of the memory
// limit. The garbage collector needs the rest.
func (p *proxy) limitMemory() {
	if debug.SetMemoryLimit(-1) == math.MaxInt64 {
		debug.SetMemoryLimit(defaultMemory)
	}
	limit := uint64(debug.SetMemoryLimit(-1))
	live := []metrics.Sample{{Name: "/gc/heap/live:bytes"}, {Name: "/memory/classes/heap/stacks:bytes"}}
	exceeded := func() bool {
		metrics.Read(live)
		return live[0].Value.Uint64()+live[1].Value.Uint64() > limit/4*3
	}
	for range time.Tick(tick) {
		if p.connections.Used() == 0 || !exceeded() {
			continue
		}
		runtime.GC() // the figure was that of the last collection
		runtime.GC() // pools keep their buffers through one collection
		if exceeded() {
			for range p.http.Shed() {
				p.guard.Count(wire.OutOfMemory)
			}
		}
	}
}

// deepStack waits for ever on a stack of that many times 64 KiB. The runtime starts goroutines
// with the average size of all stacks, so new ones get more room while there are few of them.
// Each new connection starts several, which would otherwise have to grow their stacks.
func deepStack(frames int) byte {
	var frame [64 << 10]byte
	if frames == 1 {
		select {}
	}
	frame[frames] = deepStack(frames - 1)
	return frame[frames-1]
}
