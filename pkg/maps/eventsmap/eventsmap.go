package eventsmap

import (
	"context"
	"errors"
	"fmt"
	"os"
	"sync/atomic"
	"time"

	"github.com/cilium/ebpf"
	"github.com/cilium/ebpf/ringbuf"

	"github.com/weirnet/weir/pkg/bpf"
	"github.com/weirnet/weir/pkg/util/wait"
)

const (
	// Name is the map's name and the last part of its pin path.
	Name = "weir_events"
	// DefaultBytes is the size of the ring unless another is given.
	DefaultBytes = 1 << 20

	// How often the ring is looked at while records come, and at most how seldom while
	// none does.
	busy = 20 * time.Millisecond
	idle = 200 * time.Millisecond
	turn = 1 << 16 // records that are read before another ring is looked at
)

// Map is weir_events.
type Map struct {
	m    *ebpf.Map
	path string
	idle chan struct{} // Run receives from it whenever it has read all records

	spilled [][]byte // see Spill

	former atomic.Pointer[ebpf.Map] // ring of another size; nil: no program writes to another than m
	ended  atomic.Bool              // nor does any write to former
}

func spec(size uint32) *ebpf.MapSpec {
	return &ebpf.MapSpec{Name: Name, Type: ebpf.RingBuf, MaxEntries: size}
}

// OpenOrCreate opens the pinned ring or creates and pins one of size bytes, a
// power of two and a multiple of the page size; 0 means DefaultBytes. If a ring of
// another size is pinned, both are in use until TakeOver.
func OpenOrCreate(root bpf.Root, size uint32) (*Map, error) {
	if size == 0 {
		size = DefaultBytes
	}
	e := &Map{path: root.Map(Name), idle: make(chan struct{})}
	m, former, err := bpf.OpenResized(spec(size), e.path, func(_, _ *ebpf.Map) error { return nil })
	if err != nil {
		return nil, err
	}
	e.m = m
	e.former.Store(former)
	return e, nil
}

// Map is the kernel's map, for the loader.
func (e *Map) Map() *ebpf.Map { return e.m }

// Close closes the descriptors; the pins keep the rings. Run has returned before.
func (e *Map) Close() error { return errors.Join(e.m.Close(), e.former.Load().Close()) }

// Former is the ring of another size that programs of an earlier agent may still
// write to; nil if there is none.
func (e *Map) Former() *ebpf.Map {
	if e.ended.Load() {
		return nil
	}
	return e.former.Load()
}

// TakeOver lets Run give the former ring up once it has read it to the end. No
// program that writes to it may run any more.
func (e *Map) TakeOver() error {
	e.ended.Store(true)
	return nil
}

// MemoryBytes is the kernel memory of the ring, allocated at creation.
func (e *Map) MemoryBytes() uint64 { return uint64(e.m.MaxEntries()) }

// Run calls fn with every record, oldest first, until ctx ends, and returns
// nil then. The bytes are valid during the call only. A record is seen at most
// 20 ms after it was written, the first one after a rest 200 ms. fn must be quick: while it
// runs the ring fills. Records of a former ring come first, as far as they are there.
func (e *Map) Run(ctx context.Context, fn func(record []byte)) error {
	r, err := ringbuf.NewReader(e.m)
	if err != nil {
		return fmt.Errorf("open a reader of %s: %w", Name, err)
	}
	defer r.Close()
	var old *ringbuf.Reader
	if former := e.former.Load(); former != nil {
		if old, err = ringbuf.NewReader(former); err != nil {
			return fmt.Errorf("open a reader of the former %s: %w", Name, err)
		}
		defer old.Close()
	}
	for _, record := range e.spilled {
		fn(record)
	}
	e.spilled = nil
	for pause := busy; ctx.Err() == nil; {
		if former := e.former.Load(); former != nil {
			ended := e.ended.Load() // before the last look
			_, all, err := read(ctx, old, fn)
			if err != nil {
				return err
			}
			if all && ended {
				e.former.Store(nil)
				if err := errors.Join(old.Close(), bpf.Drop(former, e.path)); err != nil {
					return err
				}
			}
		}
		some, all, err := read(ctx, r, fn)
		if err != nil {
			return err
		}
		if pause = min(2*pause, idle); some || e.former.Load() != nil {
			pause = busy
		}
		if all {
			select { // a wait in a system call would keep the monitor thread of the Go runtime awake
			case <-ctx.Done():
			case <-e.idle:
			case <-wait.Beat(pause):
			}
		}
	}
	return nil
}

// Sync returns when Run has passed on the records that the ring has now.
func (e *Map) Sync(ctx context.Context) error {
	for range 2 { // the first wakes Run, and the second finds it done
		select {
		case e.idle <- struct{}{}:
		case <-ctx.Done():
			return fmt.Errorf("wait for the reader of %s: %w", Name, ctx.Err())
		}
	}
	return nil
}

// read passes the records in a ring to fn. It stops after a limited number, so that another
// ring gets its turn. all is true if the ring was read to the end.
func read(ctx context.Context, r *ringbuf.Reader, fn func([]byte)) (some, all bool, err error) {
	if r.AvailableBytes() == 0 { // needs no system call
		return false, true, nil
	}
	var rec ringbuf.Record
	r.SetDeadline(time.Now())
	for range turn {
		err := r.ReadInto(&rec)
		switch {
		case err == nil:
			fn(rec.RawSample)
			some = true
			if ctx.Err() != nil {
				return some, false, nil
			}
		case errors.Is(err, os.ErrDeadlineExceeded):
			return some, true, nil // everything that was in the ring has been read
		default:
			return some, false, fmt.Errorf("read %s: %w", Name, err)
		}
	}
	return some, false, nil
}

// Spec is the layout of the map, of any room.
func Spec() *ebpf.MapSpec { return spec(0) }
