package dns

import (
	"context"
	"encoding/binary"
	"io"
	"net"
	"sync"
	"time"

	"github.com/weirnet/weir/pkg/proxy/guard"
	"github.com/weirnet/weir/pkg/proxy/socket"
	"github.com/weirnet/weir/pkg/proxy/wire"
)

// idleTimeout ends a TCP connection that has carried no whole message for this time.
const idleTimeout = 2 * time.Minute

// ServeTCP serves a connection until one side closes it. Queries may be pipelined, and answers
// may come in any order (RFC 7766).
func (s *Server) ServeTCP(client net.Conn, flow *guard.Flow) {
	defer client.Close()
	reply := func(data []byte) { writeMessage(client, data) }
	var u *session // opened for the first allowed query
	var reader sync.WaitGroup
	for {
		data, err := readMessage(client)
		if err != nil {
			break
		}
		q := s.begin(flow.Tuple, data, reply)
		if q == nil {
			break
		}
		if sides, err := flow.Rules(); !s.admit(q, sides, err) {
			if err != nil {
				break
			}
			continue
		}
		if u == nil {
			conn, err := s.config.Dial(context.Background(), "tcp", flow.Client, flow.Server)
			if err != nil {
				s.unreachable(q)
				return
			}
			u = &session{server: s, conn: socket.Quick(conn)}
			reader.Go(func() { u.readTCP(client) })
		}
		if !u.add(q) {
			s.cutOff(q)
			break
		}
		writeMessage(u.conn, data)
	}
	if u != nil { // a client that has closed only its own half still gets its answers
		_ = u.conn.CloseWrite()
		defer time.AfterFunc(queryTimeout, func() { u.conn.Close() }).Stop()
		reader.Wait()
	}
}

func (s *session) readTCP(client net.Conn) {
	defer client.Close()
	defer s.end(s.server.cutOff)
	for {
		data, err := readMessage(s.conn)
		if err != nil {
			return
		}
		if !s.receive(data) { // such as a later part of a zone transfer
			writeMessage(client, data)
		}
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
