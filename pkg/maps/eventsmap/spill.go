package eventsmap

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/cilium/ebpf/ringbuf"

	"github.com/weirnet/weir/pkg/util/wait"
)

// spillRings is the most that Spill keeps in memory, as a multiple of the ring's size.
const spillRings = 16

// Spill keeps the ring from overflowing until ctx ends, for a caller that cannot take records yet. It moves the oldest
// ones into memory, where the next Run finds them. They would be lost with the process, so it leaves half a ring of
// them in the kernel, and calls mayLose before it moves the first.
func (e *Map) Spill(ctx context.Context, mayLose func()) error {
	r, err := ringbuf.NewReader(e.m)
	if err != nil {
		return fmt.Errorf("open a reader of %s: %w", Name, err)
	}
	defer func() { _ = r.Close() }() // it only unmaps the ring
	r.SetDeadline(time.Now())

	for room := spillRings * r.BufferSize(); room > 0 && ctx.Err() == nil; {
		if r.AvailableBytes() <= r.BufferSize()/2 {
			wait.Sleep(ctx, busy)
			continue
		}
		if e.spilled == nil {
			mayLose()
		}

		record, err := r.Read()
		if errors.Is(err, os.ErrDeadlineExceeded) { // the library says so after each round of records
			continue
		} else if err != nil {
			return fmt.Errorf("read %s: %w", Name, err)
		}
		e.spilled = append(e.spilled, record.RawSample)
		room -= len(record.RawSample)
	}
	return nil
}
