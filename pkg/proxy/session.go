package proxy

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/proxy/wire"
	"github.com/weirnet/weir/pkg/util/wait"
)

// maxWants bounds the sets of names that are being numbered at once. The proxy asks again
// for the others.
const maxWants = 64

var errEnded = errors.New("the proxy has closed the connection")

// session is one connection to the proxy.
type session struct {
	conn    *wire.Conn
	ctx     context.Context // ends with the connection
	end     context.CancelCauseFunc
	workers errgroup.Group

	trusting    bool // startTrust has run
	trustWorker sync.WaitGroup

	lastID      atomic.Uint64
	replies     sync.Map     // of chan wire.Message, by the id of the request
	connections atomic.Int64 // of the proxy's clients
	addresses   atomic.Int64 // that DNS answers keep open
}

// open reads the proxy's greeting and begins to receive its messages.
func (m *Manager) open(ctx context.Context, conn net.Conn) (*session, error) {
	s := &session{conn: wire.NewConn(conn)}
	s.ctx, s.end = context.WithCancelCause(ctx)
	context.AfterFunc(s.ctx, func() { conn.Close() })
	silence := time.AfterFunc(patience, func() { s.end(errSilent) })
	first, err := s.conn.Receive()
	silence.Stop()
	if err != nil || first.Hello == nil {
		s.end(errEnded)
		return nil, context.Cause(s.ctx)
	}
	if err := m.cfg.Host.Upgrade(first.Hello.Build); err != nil {
		m.cfg.Logger.Warn("The former proxy keeps running, because a new one cannot be started", "error", err)
	}
	if first.Hello.Protocol != wire.Protocol {
		s.end(fmt.Errorf("the proxy speaks protocol %d and the agent %d; run both from the same release", first.Hello.Protocol, wire.Protocol))
		return nil, context.Cause(s.ctx)
	}
	m.cfg.Logger.Info("Connected to the proxy", "pid", first.Hello.PID, "version", first.Hello.Version)
	s.workers.SetLimit(2 + maxWants)
	s.workers.Go(func() error { m.receive(s); return nil })
	s.workers.Go(func() error { s.ping(); return nil })
	return s, nil
}

// ping ends the session if the proxy hangs. Proxies of all releases reply to an empty request.
func (s *session) ping() {
	for wait.Sleep(s.ctx, pingEvery) {
		if _, err := s.call(s.ctx, wire.Message{}); err != nil {
			s.end(err)
		}
	}
}

func (s *session) close() {
	s.end(errEnded)
	s.workers.Wait()
	s.trustWorker.Wait()
}

// call sends a request and waits for its reply.
func (s *session) call(ctx context.Context, request wire.Message) (wire.Message, error) {
	request.ID = s.lastID.Add(1)
	reply := make(chan wire.Message, 1)
	s.replies.Store(request.ID, reply)
	defer s.replies.Delete(request.ID)
	if err := s.conn.Send(request); err != nil {
		return wire.Message{}, fmt.Errorf("%w: %w", errEnded, err)
	}
	select {
	case m := <-reply:
		return m, nil
	case <-time.After(patience):
		return wire.Message{}, errSilent
	case <-ctx.Done():
		return wire.Message{}, context.Cause(ctx)
	}
}

func (m *Manager) receive(s *session) {
	defer s.end(errEnded)
	problems := problemWarnings{warnings: m.cfg.Warnings}
	defer problems.clear()
	for {
		message, err := s.conn.Receive()
		switch {
		case err != nil:
			return
		case message.Log != nil:
			m.onAccess(message.Log)
		case message.Status != nil:
			s.connections.Store(int64(message.Status.Connections))
			s.addresses.Store(int64(message.Status.Addresses))
			if problems.counts == nil { // the proxy outlives its connections
				problems.counts = message.Status.Reported
			}
			for problem, n := range message.Status.Problems {
				for _, receive := range m.onProblem {
					receive(problem, n-min(n, problems.counts[problem]))
				}
			}
			problems.note(message.Status)
		case message.WantTrust:
			m.RefreshTrust()
		case message.Want != nil: // it waits for builds, which may wait for a reply
			s.workers.TryGo(func() error { m.want(s.ctx, message.Want); return nil })
		default:
			if reply, ok := s.replies.LoadAndDelete(message.ID); ok {
				reply.(chan wire.Message) <- message
			}
		}
	}
}

func (m *Manager) want(ctx context.Context, selectors []types.NameMatch) {
	_, err := m.cfg.Names.Want(ctx, selectors)
	if err == nil {
		err = m.push(ctx)
	}
	if err != nil && ctx.Err() == nil {
		m.cfg.Logger.Warn("The proxy did not get an identity for a set of names", "selectors", selectors, "error", err)
	}
}
