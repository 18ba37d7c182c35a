package client

import (
	"bufio"
	"cmp"
	"context"
	"io"
	"net"
	"net/http"
)

// transport sends each request on the caller's goroutine. The goroutines and the TLS code of
// http.Transport cost a CNI ADD 3 % of its time.
type transport struct {
	socket string
	idle   chan net.Conn // holds the connection for the next request; nil: each request gets a new one
	single bool          // there is no other connection than that in idle
}

// Do implements gen.HttpRequestDoer. Closing the answer's body closes the connection, or keeps it
// for the next request.
func (t transport) Do(r *http.Request) (*http.Response, error) {
	ctx := r.Context()
	conn, err := t.connect(ctx)
	if err != nil {
		return nil, err
	}
	b := &body{ctx: ctx, conn: conn, stop: context.AfterFunc(ctx, func() { conn.Close() })}
	unsent := r.Write(conn) // the agent may refuse a request before its end; else the next call fails too
	resp, err := http.ReadResponse(bufio.NewReader(conn), r)
	if err != nil {
		b.Close()
		return nil, cmp.Or(ctx.Err(), err)
	}
	if unsent == nil && !resp.Close {
		b.idle = t.idle
	}
	b.text, resp.Body = resp.Body, b
	return resp, nil
}

func (t transport) connect(ctx context.Context) (net.Conn, error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	select {
	case conn := <-t.idle:
		return conn, nil
	default:
	}
	if t.single {
		return nil, io.ErrUnexpectedEOF
	}
	return new(net.Dialer).DialContext(ctx, "unix", t.socket)
}

// body is the body of an answer, with its connection.
type body struct {
	ctx  context.Context
	text io.ReadCloser
	conn net.Conn
	stop func() bool   // ends the wait for ctx
	idle chan net.Conn // takes the connection after the answer; nil: it is closed
	kept bool          // idle has taken it
}

func (b *body) Read(p []byte) (int, error) {
	n, err := b.text.Read(p)
	if err != nil && err != io.EOF {
		err = cmp.Or(b.ctx.Err(), err)
	}
	return n, err
}

func (b *body) Close() error {
	if b.kept { // closed before; the connection belongs to the next request
		return nil
	}
	whole := b.idle != nil && b.text.Close() == nil // reads the rest of the answer
	if b.stop() && whole {
		select {
		case b.idle <- b.conn:
			b.kept = true
			return nil
		default:
		}
	}
	return b.conn.Close()
}
