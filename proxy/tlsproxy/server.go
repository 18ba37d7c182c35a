//go:build linux

package tlsproxy

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"net"
	"net/netip"
	"sync"
	"syscall"
	"time"

	"github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/proxy/wire"
	"github.com/weirnet/weir/proxy/guard"
	"github.com/weirnet/weir/proxy/stream"
)

const (
	alertAccessDenied = "\x15\x03\x03\x00\x02\x02\x31" // a record with the fatal alert 49
	alertLinger       = time.Second
)

// Server holds what the connections share. All fields but Tunnels are required.
type Server struct {
	Guard *guard.Guard
	// Dial returns a *net.TCPConn, and has its own time limit.
	Dial         func(ctx context.Context, network string, client, server netip.AddrPort) (net.Conn, error)
	Memory       *guard.Quota // see MemoryUnit
	HelloTimeout time.Duration
	Tunnels      *stream.Tunnels
}

// Serve takes over a client's connection, and that to its server unless it is nil. It may return early, and
// calls done when the connection has ended.
func (s Server) Serve(conn, upstream *net.TCPConn, flow *guard.Flow, done func()) {
	j := &judge{guard: s.Guard, flow: flow}
	upstream, ok := s.open(conn, upstream, j)
	if !ok {
		if upstream != nil {
			stream.New(upstream).Reset()
		}
		stream.New(conn).Reset()
		done()
		return
	}
	s.relay([2]*stream.Conn{stream.New(conn), stream.New(upstream)}, j, done)
}

// tunnelState has the inputs of later verdicts. Other releases read it.
type tunnelState struct {
	Hello   wire.TLS `json:"hello"`
	Matched bool     `json:"matched,omitempty"`
}

// Resume reads the state of another proxy's connection, and returns the function that serves it like Serve.
func (s Server) Resume(flow *guard.Flow, text []byte) (func(ends [2]*stream.Conn, done func()), error) {
	var state tunnelState
	err := json.Unmarshal(text, &state)
	j := &judge{guard: s.Guard, flow: flow, hello: state.Hello, matched: state.Matched}
	return func(ends [2]*stream.Conn, done func()) { s.relay(ends, j, done) }, err
}

func (s Server) relay(ends [2]*stream.Conn, j *judge, done func()) {
	t := &stream.Tunnel{
		Ends:    ends,
		Allowed: func(from int) bool { return j.stillAllows(from == stream.Client) },
		State:   func() any { return tunnelState{j.hello, j.matched} },
	}
	remove := s.Tunnels.Add(stream.ListedTunnel{Tunnel: t, Flow: j.flow.Tuple, Parser: types.ParserTLS})
	t.Close = sync.OnceFunc(func() {
		ends[stream.Client].Close()
		ends[stream.Server].Close()
		remove()
		done()
	})

	go t.Run(stream.Client)
	go t.Run(stream.Server)
}

// open judges the hello and passes it on. The caller closes the returned server, which may be set without ok.
func (s Server) open(client, server *net.TCPConn, j *judge) (_ *net.TCPConn, ok bool) {
	var err error
	passesAnything := j.passesAnything() // also a protocol in which the server speaks first
	if passesAnything && server == nil {
		if server, err = s.dial(j.flow); err != nil {
			return nil, false
		}
	}

	data, serverClosed := s.awaitHello(client, server, j, server != nil && !passesAnything)
	if errors.Is(j.unread, errReset) {
		return server, false
	}
	onlyProbed := len(data) == 0 && (serverClosed || !errors.Is(j.unread, errTooSlow))
	if !passesAnything && onlyProbed {
		_ = client.Close()
		if server != nil {
			_ = server.Close()
		}
		return nil, false
	}

	sides, err := j.flow.Rules()
	if err != nil {
		return server, false
	}
	records, passes := j.decide(sides)
	if !passes {
		switch {
		case errors.Is(j.unread, errTooLarge):
			s.Guard.Count(wire.LimitHelloSize)
		case errors.Is(j.unread, errTooSlow):
			s.Guard.Count(wire.LimitHelloTime)
		}
		j.log(records, nil)
		if server != nil { // at once, because a server with one worker waits on it
			stream.New(server).Reset()
		}
		refuse(client)
		return nil, false
	}

	if server == nil {
		server, err = s.dial(j.flow)
	}
	if err == nil {
		_ = server.SetWriteDeadline(time.Now().Add(s.HelloTimeout)) // deadlines fail only on closed connections
		_, err = server.Write(data)
		_ = server.SetWriteDeadline(time.Time{})
	}
	j.log(records, err)
	return server, err == nil
}

func (s Server) dial(flow *guard.Flow) (*net.TCPConn, error) {
	conn, err := s.Dial(context.Background(), "tcp", flow.Client, flow.Server)
	if err != nil {
		return nil, err
	}
	return conn.(*net.TCPConn), nil
}

// awaitHello gives j the hello, and returns the bytes that were read. server may be nil. With patient, the time
// limit begins at the client's first byte.
func (s Server) awaitHello(client, server *net.TCPConn, j *judge, patient bool) (data []byte, serverClosed bool) {
	startClock := sync.OnceFunc(func() { _ = client.SetReadDeadline(time.Now().Add(s.HelloTimeout)) })
	if !patient {
		startClock()
	}
	defer func() { _ = client.SetReadDeadline(time.Time{}) }()

	if server != nil {
		stop := interruptWhenReadable(server, client)
		defer func() { serverClosed = stop() }()
	}

	places := 0
	j.hello, data, j.unread = readHello(client, func(bytes int) bool {
		startClock()
		for ; places*MemoryUnit < bytes; places++ {
			if !s.Memory.Take(j.flow.Tuple) {
				s.Guard.Count(wire.LimitHelloMemory)
				return false
			}
		}
		return true
	})
	for range places {
		s.Memory.Release(j.flow.Tuple)
	}
	return data, false
}

// interruptWhenReadable ends the reads of client when server speaks or closes, and at stop.
func interruptWhenReadable(server, client *net.TCPConn) (stop func() (closed bool)) {
	raw, _ := server.SyscallConn() // it fails only for nil
	var watcher sync.WaitGroup
	closed := false
	watcher.Go(func() {
		_ = raw.Read(func(fd uintptr) bool {
			n, _, err := syscall.Recvfrom(int(fd), make([]byte, 1), syscall.MSG_PEEK)
			closed = n <= 0 && !errors.Is(err, syscall.EAGAIN)
			return n > 0 || closed
		})
		_ = client.SetReadDeadline(time.Now())
	})

	return func() bool {
		_ = server.SetReadDeadline(time.Now())
		watcher.Wait()
		_ = server.SetReadDeadline(time.Time{})
		return closed
	}
}

// refuse sends an alert. It reads on for a moment, because closing with unread bytes would reset
// the connection before the client has seen the alert.
func refuse(client *net.TCPConn) {
	_ = client.SetDeadline(time.Now().Add(alertLinger))
	_, _ = io.WriteString(client, alertAccessDenied) // the client may be gone
	_ = client.CloseWrite()
	_, _ = io.CopyN(io.Discard, client, maxHello)
	_ = client.Close()
}
