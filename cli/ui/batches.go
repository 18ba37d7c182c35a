package ui

import (
	"bufio"
	"net/http"
	"sync"
	"time"
)

// batchTime is how long a line may wait for others.
const batchTime = 50 * time.Millisecond

// batches sends a stream in large pieces, because each piece costs the browser a task.
type batches struct {
	to http.ResponseWriter

	mu     sync.Mutex
	buffer *bufio.Writer
	due    bool // a timer will flush
}

func newBatches(w http.ResponseWriter) *batches {
	return &batches{to: w, buffer: bufio.NewWriterSize(w, 256<<10)}
}

// Write buffers p. It also returns the error of an earlier flush.
func (b *batches) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if !b.due {
		b.due = true
		time.AfterFunc(batchTime, b.flush)
	}
	return b.buffer.Write(p)
}

// flush sends the buffered bytes. The handler calls it last, so that a late timer does nothing.
func (b *batches) flush() {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.due && b.buffer.Flush() == nil {
		http.NewResponseController(b.to).Flush()
	}
	b.due = false
}
