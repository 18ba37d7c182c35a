package http

import (
	"bytes"
	"runtime"
	"sync"
	"time"

	"github.com/weirnet/weir/pkg/proxy/socket"
)

const (
	maxBatch  = 4096        // bytes
	lastWrite = time.Second // limits the time that Close waits for a peer that does not read
	pingDelay = 5 * time.Millisecond
)

// pingAck begins the answer to a PING. gRPC pings with each call, so this frame waits up to
// pingDelay for another one. Bytes of a body that look the same are only delayed.
var pingAck = []byte{0, 0, 8, 6, 1, 0, 0, 0, 0}

// batcher is a connection that can join short writes. net/http sends each HTTP/2 frame in a
// packet of its own, which makes five or more for one gRPC call.
type batcher struct {
	*socket.Conn

	mu      sync.Mutex
	pending []byte
	due     bool        // a goroutine is about to flush
	late    *time.Timer // flushes a pingAck
}

func (b *batcher) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if len(b.pending)+len(p) > maxBatch {
		b.flushLocked()
		return b.Conn.Write(p)
	}
	switch {
	case b.due:
	case bytes.HasPrefix(p, pingAck) && len(p) == len(pingAck)+8:
		if len(b.pending) == 0 {
			b.late = time.AfterFunc(pingDelay, b.flush)
		}
	default:
		b.due = true
		go func() {
			runtime.Gosched() // the goroutines that are ready may have more frames
			b.flush()
		}()
	}
	b.pending = append(b.pending, p...)
	return len(p), nil
}

func (b *batcher) flush() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.flushLocked()
}

// flushLocked closes the connection if the write fails, so that its reader reports the failure.
func (b *batcher) flushLocked() {
	if _, err := b.Conn.Write(b.pending); err != nil {
		b.Conn.Close()
	}
	if b.pending, b.due = b.pending[:0], false; b.late != nil {
		b.late.Stop()
	}
}

func (b *batcher) Close() error {
	defer time.AfterFunc(lastWrite, func() { b.Conn.Close() }).Stop()
	b.flush()
	return b.Conn.Close()
}
