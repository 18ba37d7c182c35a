package k8s

import (
	"context"
	"math/rand/v2"
	"net/http"
	"time"

	"github.com/weirnet/weir/pkg/util/wait"
)

// backoff makes the pauses between attempts: from 200 ms to 3 s, so that the agent is back
// soon after the server. The zero value is ready to use.
type backoff struct {
	pauses wait.Backoff
	ended  time.Time
}

// wait pauses, and reports false if ctx has ended.
func (b *backoff) wait(ctx context.Context) bool { return b.waitAfter(ctx, nil) }

// waitToResume is waitAfter between two watches. A watch that has had its full time is renewed at once.
func (b *backoff) waitToResume(ctx context.Context, err error) {
	if err != nil || time.Since(b.ended) < watchFor {
		b.waitAfter(ctx, err)
		return
	}
	*b = backoff{ended: time.Now()}
}

// waitAfter is wait after an error. If the server is overloaded, the pauses grow to 30 s, and are at
// least as long as it asks.
func (b *backoff) waitAfter(ctx context.Context, err error) bool {
	if time.Since(b.ended) > 2*oneTimeout { // the last attempt worked for a while
		b.pauses.Reset()
	}
	b.pauses.First, b.pauses.Limit = 200*time.Millisecond, 3*time.Second
	if status := statusOf(err); isThrottled(status) || status == http.StatusGatewayTimeout {
		b.pauses.Limit = 30 * time.Second
	}
	pause := b.pauses.Next()
	defer func() { b.ended = time.Now() }()
	return wait.Sleep(ctx, min(retryAfter(err), time.Minute)+pause-rand.N(pause/3))
}
