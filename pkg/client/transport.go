package client

import (
	"bufio"
	"cmp"
	"context"
	"io"
	"net"
	"net/http"
)

// transport is the path of a socket. It sends each request over a new connection, on the
// caller's goroutine. The goroutines and the TLS code of http.Transport cost a CNI ADD 3 % of
// its time.
type transport string

// Do implements gen.HttpRequestDoer. Closing the answer's body closes the connection.
func (t transport) Do(r *http.Request) (*http.Response, error) {
	ctx := r.Context()
	conn, err := new(net.Dialer).DialContext(ctx, "unix", string(t))
	if err != nil {
		return nil, err
	}
	b := &body{ctx: ctx, conn: conn, stop: context.AfterFunc(ctx, func() { conn.Close() })}
	_ = r.Write(conn) // the agent may refuse a request before its end; else the next call fails too
	resp, err := http.ReadResponse(bufio.NewReader(conn), r)
	if err != nil {
		b.Close()
		return nil, cmp.Or(ctx.Err(), err)
	}
	b.text, resp.Body = resp.Body, b
	return resp, nil
}

// body is the body of an answer, with its connection.
type body struct {
	ctx  context.Context
	text io.Reader
	conn net.Conn
	stop func() bool // ends the wait for ctx
}

func (b *body) Read(p []byte) (int, error) {
	n, err := b.text.Read(p)
	if err != nil && err != io.EOF {
		err = cmp.Or(b.ctx.Err(), err)
	}
	return n, err
}

func (b *body) Close() error {
	b.stop()
	return b.conn.Close()
}
