package wait

import (
	"context"
	"time"
)

// Backoff makes the pauses between attempts, which double from First up to Limit.
type Backoff struct {
	First, Limit time.Duration
	Last         time.Duration // the latest pause; 0 before the first
}

// Next returns the next pause.
func (b *Backoff) Next() time.Duration {
	b.Last = min(max(2*b.Last, b.First), b.Limit)
	return b.Last
}

// Sleep waits for the next pause or until ctx ends. It reports whether ctx is still alive.
func (b *Backoff) Sleep(ctx context.Context) bool { return Sleep(ctx, b.Next()) }

// Reset lets the pauses begin with First again.
func (b *Backoff) Reset() { b.Last = 0 }
