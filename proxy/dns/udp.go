//go:build linux

package dns

import (
	"context"
	"errors"
	"net/netip"
	"os"
	"slices"
	"syscall"
	"time"

	"github.com/weirnet/weir/proxy/guard"
	"github.com/weirnet/weir/proxy/socket"
)

// linger is the time after which a UDP session first checks whether it is idle. Most clients use
// a port for one lookup.
const linger = 100 * time.Millisecond

// maxShared keeps the answers of a shared session within the buffer of its socket.
const maxShared = 4

// icmpErrors are what a socket reports for a closed port, and for a firewall that rejects.
var icmpErrors = []error{syscall.ECONNREFUSED, syscall.EHOSTUNREACH, syscall.ENETUNREACH, syscall.EACCES}

// ServeUDP handles one datagram of a client. It neither blocks nor keeps data.
func (s *Server) ServeUDP(client, server netip.AddrPort, data []byte) {
	t := guard.Tuple{Client: client, Server: server, UDP: true}
	q := s.begin(t, data, func(answer []byte) { _ = s.config.Reply(client, server, answer) }) // the client asks again
	if q == nil {
		return
	}
	flow := s.config.Guard.Flow(t)
	sides, err := flow.RulesNow()
	if errors.Is(err, guard.ErrUnknownSet) {
		data := slices.Clone(data)
		go func() {
			if sides, err := flow.Rules(); s.admit(q, sides, err) {
				s.forwardUDP(q, data)
			}
		}()
	} else if s.admit(q, sides, err) {
		s.forwardUDP(q, data)
	}
}

func (s *Server) forwardUDP(q *query, data []byte) {
	u, err := s.joinSession(q)
	if err != nil {
		s.unreachable(q)
	} else if _, err := u.conn.Write(data); err != nil {
		u.noteError(err)  // it may be that of an earlier query
		go u.conn.Close() // its reader ends the waiting queries
	}
}

// noteError remembers an ICMP error, which the kernel gives to one read or write. Other errors are like lost datagrams.
func (s *session) noteError(err error) {
	if slices.ContainsFunc(icmpErrors, func(icmp error) bool { return errors.Is(err, icmp) }) {
		s.refused.Store(true)
	}
}

// failUDP ends a waiting query of a session whose socket has failed.
func (s *session) failUDP(q *query) {
	s.server.unreachable(q)
	if refuse := s.server.config.Refuse; s.refused.Load() && refuse != nil {
		_ = refuse(q.tuple.Client, q.tuple.Server) // or else the client's time limit ends its wait
	}
}

// joinSession adds a query to the session of its flow, which it opens if necessary. A resolver
// walks its search list with a new port for each name, and a socket costs as much as all other work
// for a query. So the latest session between two addresses is also listed under the client port 0.
func (s *Server) joinSession(q *query) (*session, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	t := q.tuple
	if u := s.udp[t]; u != nil && !u.couldMixUp(q) && u.add(q) {
		return u, nil
	}
	anyPort := t
	anyPort.Client = netip.AddrPortFrom(t.Client.Addr(), 0)
	if u := s.udp[anyPort]; u != nil && u.mayShare(q) && u.add(q) {
		return u, nil
	}
	conn, err := s.config.Dial(context.Background(), "udp", t.Client, t.Server)
	if err != nil {
		return nil, err
	}
	u := &session{server: s, conn: socket.Quick(conn), opened: time.Now()}
	u.add(q)
	s.udp[t], s.udp[anyPort] = u, u
	go func() {
		u.readUDP()
		u.end(u.failUDP)
		s.mu.Lock()
		defer s.mu.Unlock()
		for _, key := range []guard.Tuple{t, anyPort} {
			if s.udp[key] == u {
				delete(s.udp, key)
			}
		}
	}()
	return u, nil
}

// mayShare reports whether a query from another port of the client may use this session. Only a
// young one is shared, so that its port stays as hard to guess as those of the client.
func (s *session) mayShare(q *query) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return time.Since(s.opened) < linger && len(s.waiting) < maxShared &&
		!slices.ContainsFunc(s.waiting, func(other *query) bool { return other.id == q.id })
}

// couldMixUp reports whether a query of another port waits here with the same id. Their answers would look alike.
func (s *session) couldMixUp(q *query) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.ContainsFunc(s.waiting, func(other *query) bool { return other.id == q.id && other.tuple != q.tuple })
}

// readUDP receives answers until the session is idle or the socket fails.
func (s *session) readUDP() {
	for wait := linger; ; wait = min(2*wait, time.Second) {
		_ = s.conn.SetReadDeadline(time.Now().Add(wait)) // if this fails, so does the read
		err := s.conn.ReadEach(func(data []byte) { s.receive(data) })
		if !errors.Is(err, os.ErrDeadlineExceeded) || s.endIfIdle() {
			s.noteError(err)
			return
		}
	}
}
