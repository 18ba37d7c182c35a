package k8s

import (
	"context"
	"math/rand/v2"
	"time"

	"github.com/weirnet/weir/pkg/wait"
)

// backoff makes the pauses between attempts: from 200 ms to 3 s, so that the agent is back
// soon after the server. The zero value is ready to use.
type backoff struct {
	pause time.Duration
	ended time.Time
}

// wait pauses, and reports false if ctx has ended.
func (b *backoff) wait(ctx context.Context) bool {
	if time.Since(b.ended) > 2*oneTimeout { // the last attempt worked for a while
		b.pause = 0
	}
	b.pause = min(max(2*b.pause, 200*time.Millisecond), 3*time.Second)
	defer func() { b.ended = time.Now() }()
	return wait.Sleep(ctx, b.pause-rand.N(b.pause/3))
}
