package transport

import (
	"bufio"
	"io"
	"sync"
	"time"
)

const delay = 2 * time.Millisecond

// BatchWriter passes its data on shortly after a write. An error is returned by all later calls.
type BatchWriter struct {
	mu     sync.Mutex
	buffer *bufio.Writer
	due    *time.Timer // nil: no flush is planned
}

// NewBatchWriter returns a writer that must be flushed after its last write.
func NewBatchWriter(to io.Writer) *BatchWriter {
	return &BatchWriter{buffer: bufio.NewWriterSize(to, 64<<10)}
}

// Write buffers data, and sees that it is flushed soon. It never splits data, so that whole lines stay whole.
func (w *BatchWriter) Write(data []byte) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(data) > w.buffer.Available() {
		_ = w.buffer.Flush() // the write below returns its error
	}
	if w.due == nil {
		w.due = time.AfterFunc(delay, func() { _ = w.Flush() })
	}
	return w.buffer.Write(data)
}

// Flush passes all data on. Afterwards nothing is written until the next Write.
func (w *BatchWriter) Flush() error {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.due != nil {
		w.due.Stop()
		w.due = nil
	}
	return w.buffer.Flush()
}
