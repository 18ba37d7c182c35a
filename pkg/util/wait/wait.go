package wait

import (
	"context"
	"time"
)

// Sleep waits for d or until ctx ends. It reports whether ctx is still alive.
func Sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-ctx.Done():
	case <-time.After(d):
	}
	return ctx.Err() == nil
}

// Signal sends on c, unless a signal already waits there.
func Signal(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// Beat is like time.After, but for the next multiple of d on the clock. The periodic work of an idle
// process then shares its wake-ups, which cost more than most of that work. Like
// time.Tick, it returns nil if d is not positive.
func Beat(d time.Duration) <-chan time.Time {
	if d <= 0 {
		return nil
	}
	now := time.Now()
	return time.After(now.Truncate(d).Add(d).Sub(now))
}
