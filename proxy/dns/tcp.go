package dns

import (
	"context"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"os"
	"sync"
	"syscall"
	"time"

	"github.com/weirnet/weir/pkg/proxy/wire"
	"github.com/weirnet/weir/proxy/guard"
	"github.com/weirnet/weir/proxy/socket"
)

// idleTimeout ends a TCP connection that has carried no whole message for this time.
const idleTimeout = 2 * time.Minute

// ServeTCP serves a connection until one side closes it. Queries may be pipelined, and answers
// may come in any order (RFC 7766).
// server is a new connection to the server, or nil.
func (s *Server) ServeTCP(client net.Conn, server *net.TCPConn, flow *guard.Flow) {
	c := &tcpClient{server: s, conn: client, flow: flow, dialled: server}
	err := c.serveQueries()
	c.closeUnused()

	if u := c.session; u != nil {
		if errors.Is(err, syscall.ECONNRESET) {
			u.conn.Reset()
		}
		// A client that has closed only its own half still gets its answers.
		_ = u.conn.CloseWrite()
		defer time.AfterFunc(queryTimeout, func() { _ = u.conn.Close() }).Stop()
		c.reader.Wait()
	}
	_ = client.Close()
}

// tcpClient is the connection of a client. It has at most one connection to the server.
type tcpClient struct {
	server  *Server
	conn    net.Conn
	flow    *guard.Flow
	dialled *net.TCPConn // before the first verdict
	session *session     // from the first allowed query
	reader  sync.WaitGroup
}

// serveQueries returns the client's error, or nil if the proxy ends the connection.
func (c *tcpClient) serveQueries() error {
	s := c.server
	reply := func(data []byte) { writeMessage(c.conn, data) }
	for {
		data, err := c.readQuery()
		if err != nil {
			return err
		}
		q := s.begin(c.flow.Tuple, data, reply)
		if q == nil {
			return nil
		}

		if sides, err := c.flow.Rules(); !s.admit(q, sides, err) {
			if err != nil {
				return nil
			}
			c.closeUnused()
			continue
		}

		if c.session == nil && !c.openSession() {
			s.unreachable(q)
			return nil
		}
		if !c.session.add(q) {
			s.cutOff(q)
			return nil
		}
		writeMessage(c.session.conn, data)
	}
}

// readQuery also ends when a dialled server closes, or speaks before it was asked.
func (c *tcpClient) readQuery() ([]byte, error) {
	if server := c.dialled; server != nil {
		var watcher sync.WaitGroup
		watcher.Go(func() {
			if _, err := server.Read(make([]byte, 1)); !os.IsTimeout(err) {
				_ = c.conn.Close()
			}
		})
		defer watcher.Wait()
		defer func() { _ = server.SetReadDeadline(time.Now()) }() // readMessage sets its own
	}
	return readMessage(c.conn)
}

func (c *tcpClient) closeUnused() {
	if c.dialled != nil {
		_ = c.dialled.Close()
		c.dialled = nil
	}
}

// openSession reports whether the server can be reached.
func (c *tcpClient) openSession() bool {
	var conn net.Conn = c.dialled
	if c.dialled == nil {
		var err error
		if conn, err = c.server.config.Dial(context.Background(), "tcp", c.flow.Client, c.flow.Server); err != nil {
			reset(c.conn) // the nearest thing to a refused handshake
			return false
		}
	}

	c.dialled = nil
	c.session = &session{server: c.server, conn: socket.Quick(conn)}
	c.reader.Go(func() { c.session.readTCP(c.conn) })
	return true
}

func (s *session) readTCP(client net.Conn) {
	defer client.Close()
	defer s.end(s.server.cutOff)
	for {
		data, err := readMessage(s.conn)
		if errors.Is(err, syscall.ECONNRESET) {
			s.held.Wait()
			reset(client)
		}
		if err != nil {
			return
		}
		if !s.receive(data) { // such as a later part of a zone transfer
			writeMessage(client, data)
		}
	}
}

func reset(client net.Conn) {
	if c, ok := client.(*socket.Conn); ok {
		c.Reset()
	}
}

// cutOff ends a query without an answer. The client sees the connection close and asks again.
func (s *Server) cutOff(q *query) {
	s.finish(q, nil, wire.DNS{RCode: noAnswer}, "the server closed the connection")
}

func readMessage(c net.Conn) ([]byte, error) {
	_ = c.SetReadDeadline(time.Now().Add(idleTimeout)) // if this fails, so does the read
	var length [2]byte
	if _, err := io.ReadFull(c, length[:]); err != nil {
		return nil, err
	}
	data := make([]byte, binary.BigEndian.Uint16(length[:]))
	_, err := io.ReadFull(c, data)
	return data, err
}

// writeMessage closes c if the write fails, which ends its reader.
func writeMessage(c net.Conn, data []byte) {
	_ = c.SetWriteDeadline(time.Now().Add(queryTimeout))
	if _, err := c.Write(append(binary.BigEndian.AppendUint16(nil, uint16(len(data))), data...)); err != nil {
		c.Close()
	}
	_ = c.SetReadDeadline(time.Now().Add(idleTimeout))
}
