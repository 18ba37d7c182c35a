package dns

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/weirnet/weir/pkg/proxy/wire"
	"github.com/weirnet/weir/proxy/socket"
)

// session is a socket to a server, with the queries that wait for an answer on it.
type session struct {
	server *Server
	conn   *socket.Conn
	opened time.Time
	held   sync.WaitGroup

	refused atomic.Bool // an ICMP error has come for UDP

	mu      sync.Mutex
	waiting []*query    // oldest first; ids may repeat
	timer   *time.Timer // runs expire; not nil while a query waits
	ended   bool
}

// add registers a query before it is sent. It returns false if the session has ended.
func (s *session) add(q *query) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.ended {
		return false
	}
	s.waiting = append(s.waiting, q)
	if q.sent = time.Now(); s.timer == nil {
		s.timer = time.AfterFunc(queryTimeout, s.expire)
	}
	return true
}

// expire ends the queries that have waited too long.
func (s *session) expire() {
	late := func(q *query) bool { return time.Since(q.sent) >= queryTimeout }
	for q := s.take(late); q != nil; q = s.take(late) {
		s.server.finish(q, nil, wire.DNS{RCode: noAnswer}, "the server did not answer")
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.timer = nil; len(s.waiting) > 0 {
		s.timer = time.AfterFunc(queryTimeout-time.Since(s.waiting[0].sent), s.expire)
	}
}

// take removes and returns the oldest query that matches, or nil.
func (s *session) take(matches func(*query) bool) *query {
	s.mu.Lock()
	defer s.mu.Unlock()
	i := slices.IndexFunc(s.waiting, matches)
	if i < 0 {
		return nil
	}
	q := s.waiting[i]
	s.waiting = slices.Delete(s.waiting, i, i+1)
	return q
}

// receive handles a message of the server, and reports whether it answers a query. Some
// error answers have no question.
func (s *session) receive(data []byte) bool {
	h := parseHead(data)
	q := s.take(func(q *query) bool { return h.response && h.id == q.id && (h.end == 0 || h.question == q.question) })
	if q != nil {
		s.server.answer(q, h, data, &s.held)
	}
	return q != nil
}

// endIfIdle refuses further queries if none is waiting, and reports whether it did.
func (s *session) endIfIdle() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.ended = len(s.waiting) == 0; s.ended && s.timer != nil {
		s.timer.Stop()
	}
	return s.ended
}

// end closes the socket and calls fail for each waiting query.
func (s *session) end(fail func(*query)) {
	s.conn.Close()
	for !s.endIfIdle() {
		if q := s.take(func(*query) bool { return true }); q != nil {
			fail(q)
		}
	}
	s.held.Wait()
}
