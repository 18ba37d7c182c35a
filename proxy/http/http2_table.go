package http

import (
	"net/http"
	"strconv"
	"sync"
)

// streamTable has the open streams of a connection. It logs each request once, and frees its place in the quota.
type streamTable struct {
	mu     sync.Mutex
	open   map[uint32]*request2
	closed bool
	// highestCut is the highest stream that has ended while its client could still send.
	highestCut uint32
}

// mayBeCut reports whether a client may have sent frames of a closed stream before it learned of the end.
func (t *streamTable) mayBeCut(id uint32) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return id <= t.highestCut
}

// cut notes a reset by the proxy, also of a stream that was never open.
func (t *streamTable) cut(id uint32) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.highestCut = max(t.highestCut, id)
}

func (t *streamTable) add(s *request2) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.open == nil {
		t.open = map[uint32]*request2{}
	}
	t.open[s.id] = s
	if t.closed {
		t.end(s, http.StatusServiceUnavailable, connectionEnded)
	}
}

func (t *streamTable) get(id uint32) *request2 {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.open[id]
}

// endUpload notes the client's END_STREAM or reset.
func (t *streamTable) endUpload(s *request2) {
	t.mu.Lock()
	defer t.mu.Unlock()
	s.uploaded = true
	if s.answered && t.open[s.id] != nil {
		t.end(s, http.StatusServiceUnavailable, noAnswer(nil).reason)
	}
}

// answer notes a frame of the server, which may have a status.
func (t *streamTable) answer(id uint32, status string, ends bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	s := t.open[id]
	if s == nil {
		return
	}

	if len(status) == 3 && status[0] != '1' {
		code, _ := strconv.Atoi(status)
		s.logOnce(code, "")
	}
	s.answered = s.answered || ends
	if s.answered && s.uploaded {
		t.end(s, http.StatusServiceUnavailable, noAnswer(nil).reason)
	}
}

// remove returns nil if the stream was not open. Status and reason are for a request without an answer.
func (t *streamTable) remove(id uint32, status int, reason string) *request2 {
	t.mu.Lock()
	defer t.mu.Unlock()
	s := t.open[id]
	if s != nil {
		t.end(s, status, reason)
	}
	return s
}

func (t *streamTable) removeAbove(last uint32, reason string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for id, s := range t.open {
		if id > last {
			t.end(s, http.StatusServiceUnavailable, reason)
		}
	}
}

const connectionEnded = "the connection ended before the answer"

// close removes all streams, also those that are added later.
func (t *streamTable) close() {
	t.mu.Lock()
	t.closed = true
	t.mu.Unlock()
	t.removeAbove(0, connectionEnded)
}

func (t *streamTable) end(s *request2, status int, reason string) {
	delete(t.open, s.id)
	if !s.uploaded {
		t.highestCut = max(t.highestCut, s.id)
	}
	s.logOnce(status, reason)
	s.release()
	if s.patience != nil {
		s.patience.Stop()
	}
}
