//go:build linux

package tlsproxy

import (
	"context"
	"errors"
	"io"
	"net"
	"net/netip"
	"sync"
	"syscall"
	"time"

	"github.com/weirnet/weir/internal/proxy/stream"
	"github.com/weirnet/weir/pkg/proxy/guard"
	"github.com/weirnet/weir/pkg/proxy/wire"
)

const (
	alertAccessDenied = "\x15\x03\x03\x00\x02\x02\x31" // a record with the fatal alert 49
	alertLinger       = time.Second
)

// Server holds what the connections share. All fields are required.
type Server struct {
	Guard *guard.Guard
	// Dial returns a *net.TCPConn, and has its own time limit.
	Dial         func(ctx context.Context, network string, client, server netip.AddrPort) (net.Conn, error)
	Memory       *guard.Quota // see MemoryUnit
	HelloTimeout time.Duration
}

// Serve takes over a client's connection. It may return early, and calls done when the connection has ended.
func (s Server) Serve(conn *net.TCPConn, flow *guard.Flow, done func()) {
	j, client := &judge{guard: s.Guard, flow: flow}, stream.New(conn)
	upstream, ok := s.open(conn, j)
	if !ok {
		if upstream != nil {
			stream.New(upstream).Reset()
		}
		client.Reset()
		done()
		return
	}
	server := stream.New(upstream)
	end := sync.OnceFunc(func() {
		client.Close()
		server.Close()
		done()
	})
	go (&stream.Relay{From: server, To: client, Allowed: func() bool { return j.stillAllows(false) }, Close: end}).Run()
	(&stream.Relay{From: client, To: server, Allowed: func() bool { return j.stillAllows(true) }, Close: end}).Run()
}

// open judges the hello and passes it on. The caller closes server, which may be set without ok.
func (s Server) open(client *net.TCPConn, j *judge) (server *net.TCPConn, ok bool) {
	var err error
	if j.passesAnything() { // also a protocol in which the server speaks first
		if server, err = s.dial(j.flow); err != nil {
			return nil, false
		}
	}
	data := s.awaitHello(client, server, j)
	if server == nil && len(data) == 0 && !errors.Is(j.unread, errTooSlow) {
		return nil, false // the client has only probed the port
	}
	sides, err := j.flow.Rules()
	if err != nil {
		return server, false
	}
	records, passes := j.decide(sides)
	if !passes {
		j.log(records, nil)
		refuse(client)
		return server, false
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

// awaitHello gives j the hello, and returns the bytes that were read. server may be nil.
func (s Server) awaitHello(client, server *net.TCPConn, j *judge) (data []byte) {
	_ = client.SetReadDeadline(time.Now().Add(s.HelloTimeout))
	defer func() { _ = client.SetReadDeadline(time.Time{}) }()
	if server != nil {
		defer interruptWhenReadable(server, client)()
	}
	places := 0
	j.hello, data, j.unread = readHello(client, func(bytes int) bool {
		for ; places*MemoryUnit < bytes; places++ {
			if !s.Memory.Take(j.flow.Tuple) {
				s.Guard.Count(wire.Overloaded)
				return false
			}
		}
		return true
	})
	for range places {
		s.Memory.Release(j.flow.Tuple)
	}
	return data
}

// interruptWhenReadable ends the reads of client when server speaks or closes, and at stop.
func interruptWhenReadable(server, client *net.TCPConn) (stop func()) {
	raw, _ := server.SyscallConn() // it fails only for nil
	var watcher sync.WaitGroup
	watcher.Go(func() {
		_ = raw.Read(func(fd uintptr) bool {
			_, _, err := syscall.Recvfrom(int(fd), make([]byte, 1), syscall.MSG_PEEK)
			return !errors.Is(err, syscall.EAGAIN)
		})
		_ = client.SetReadDeadline(time.Now())
	})
	return func() {
		_ = server.SetReadDeadline(time.Now())
		watcher.Wait()
		_ = server.SetReadDeadline(time.Time{})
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
