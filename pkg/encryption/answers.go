package encryption

import (
	"fmt"
	"time"

	"github.com/weirnet/weir/pkg/encryption/wireguard"
	"github.com/weirnet/weir/pkg/types"
)

const (
	// answerTimeout is twice the time in which WireGuard acknowledges data, if only by an empty packet.
	answerTimeout = 20 * time.Second
	// keepaliveBytes is the most that the keepalives of one session add up to. They get no answer.
	keepaliveBytes = 256
)

// answers finds the paths that have died after their last handshake, which stays valid for minutes.
type answers map[wireguard.PublicKey]lastAnswer

type lastAnswer struct {
	received, sent int64     // the counters when it was seen
	awaited        time.Time // since when data has been sent after it; zero: none was
}

// markSilent turns the paths whose data gets no answer into waiting ones, and returns the next state.
func (former answers) markSilent(s snapshot, paths []path) answers {
	next := make(answers, len(paths))
	for i, p := range paths {
		if p.state != types.PathEncrypted {
			continue
		}

		key, _ := p.record.key(p.generation)
		session := s.session(p.record, p.generation)
		last, known := former[key]
		switch {
		case !known || session.Received != last.received:
			last = lastAnswer{received: session.Received, sent: session.Sent}
		case session.Sent-last.sent <= keepaliveBytes:
		case last.awaited.IsZero():
			last.awaited = s.now
		case s.now.Sub(last.awaited) >= answerTimeout:
			paths[i].state = types.PathWaiting
			paths[i].problem = fmt.Sprintf("there is no answer from %s, which may be down or blocked", session.Endpoint)
		}

		next[key] = last
	}
	return next
}
