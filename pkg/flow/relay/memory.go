package relay

import (
	"context"

	"github.com/weirnet/weir/pkg/history"
)

const (
	historyCalls = 8        // at a time; each holds a record in memory
	recordBytes  = 24 << 20 // of an agent with a full table of ordinary rows
)

// memory divides the relay's limit among the histories that it holds.
type memory struct {
	share     int           // bytes of the union; 0: no limit
	answering chan struct{} // taken while an answer is in memory
}

func newMemory(share int) memory { return memory{share, make(chan struct{}, 1)} }

// calls returns how many nodes are asked at a time, and the bytes for the record of each; 0: no limit.
func (m memory) calls() (n, bytes int) {
	if m.share == 0 {
		return historyCalls, 0
	}
	all := max(m.share/2, min(m.share, recordBytes))
	n = min(max(1, all/recordBytes), historyCalls)
	return n, all / n
}

// isFull reports whether an answer may get no further row. It begins with those of the union.
func (m memory) isFull(answer *history.Record) bool {
	return len(answer.Rows()) >= history.MaxRows || (m.share > 0 && answer.Bytes() > m.share+m.share/2)
}

// awaitTurn lets a relay with a limit make one answer at a time.
func (m memory) awaitTurn(ctx context.Context) (done func(), err error) {
	if m.share == 0 {
		return func() {}, nil
	}

	select {
	case m.answering <- struct{}{}:
		return func() { <-m.answering }, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}
