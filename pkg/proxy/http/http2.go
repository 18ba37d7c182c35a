package http

import (
	"context"
	"net"
	"net/http"
	"net/http/httptrace"
	"sync"

	"github.com/weirnet/weir/pkg/proxy/socket"
)

const (
	maxStreams   = 1024      // of one connection
	streamWindow = 256 << 10 // bytes of one stream that wait in the proxy
)

// conn2 is a client's connection in HTTP/2, which net/http reads and writes.
type conn2 struct {
	batcher
	conn      *conn
	preface   []byte       // read before the protocol was known
	reader    *http.Server // of this connection alone, so that dismiss can shut it down
	transport *http.Transport
	turn      chan struct{} // holds a value while a request waits for its stream
}

// serveHTTP2 serves the connection in the background.
func (c *conn) serveHTTP2() {
	client, preface := c.client.Detach()
	h2 := &conn2{batcher: batcher{Conn: socket.Quick(client)}, conn: c, preface: preface, turn: make(chan struct{}, 1)}
	protocols := new(http.Protocols)
	protocols.SetUnencryptedHTTP2(true)
	h2.transport = &http.Transport{
		DialContext:            h2.dial,
		DisableCompression:     true,
		ExpectContinueTimeout:  continueWait,
		MaxResponseHeaderBytes: maxAnswerHead,
		MaxConnsPerHost:        1,
		Protocols:              protocols,
		// Streams beyond the limit of the server wait, as they would without the proxy.
		HTTP2: &http.HTTP2Config{StrictMaxConcurrentRequests: true, MaxReceiveBufferPerStream: streamWindow},
	}
	h2.reader = &http.Server{
		Handler:           h2,
		ReadHeaderTimeout: c.server.config.HeaderTimeout,
		IdleTimeout:       idleTimeout,
		MaxHeaderBytes:    maxHeaderBytes,
		Protocols:         protocols,
		HTTP2:             &http.HTTP2Config{MaxConcurrentStreams: maxStreams, MaxReadFrameSize: 16 << 10, MaxReceiveBufferPerStream: streamWindow},
		ErrorLog:          c.server.errorLog,

		DisableGeneralOptionsHandler: true,
	}
	_ = h2.reader.Serve(&oneConn{h2}) // it returns at the second Accept
}

// oneConn is a listener with a single connection.
type oneConn struct{ conn net.Conn }

func (l *oneConn) Accept() (c net.Conn, err error) {
	if c, l.conn = l.conn, nil; c == nil {
		return nil, net.ErrClosed
	}
	return c, nil
}
func (l *oneConn) Close() error   { return nil }
func (l *oneConn) Addr() net.Addr { return &net.TCPAddr{} }

func (c *conn2) Read(p []byte) (int, error) {
	if len(c.preface) == 0 {
		c.preface = nil
		return c.batcher.Read(p)
	}
	n := copy(p, c.preface)
	c.preface = c.preface[n:]
	return n, nil
}

func (c *conn2) Close() error {
	defer c.conn.close()
	return c.batcher.Close()
}

// dismiss tells the client that the server has ended its connection. The client's connection is
// bound to one address, so it would otherwise stay with a backend that is gone. Requests in
// progress are answered first, and the client gets GOAWAY.
func (c *conn2) dismiss() {
	noWait, cancel := context.WithCancel(c.conn.ctx)
	cancel()
	_ = c.reader.Shutdown(noWait)
}

// upstream is a connection to the server. It ends with the client's at the latest.
type upstream struct {
	batcher
	client *conn2
	forget func() bool // false if the client has left
}

func (u *upstream) Close() error {
	if u.forget() { // the transport closes only after an error or GOAWAY
		u.client.dismiss()
	}
	return u.batcher.Close()
}

func (c *conn2) dial(context.Context, string, string) (net.Conn, error) {
	u, err := c.conn.server.config.Dial(c.conn.ctx, "tcp", c.conn.flow.Client, c.conn.flow.Server)
	if err != nil {
		c.dismiss()
		return nil, err
	}
	server := &upstream{batcher: batcher{Conn: socket.Quick(u)}, client: c}
	server.forget = context.AfterFunc(c.conn.ctx, func() { server.batcher.Close() })
	return server, nil
}

// roundTrip sends a request to the connection's original destination.
func (c *conn2) roundTrip(r *http.Request) (*http.Response, error) {
	// net/http counts waiting requests as open streams, and deadlocks if they fill the
	// server's limit. So only one request at a time may wait there.
	select {
	case c.turn <- struct{}{}:
	case <-r.Context().Done():
		return nil, r.Context().Err()
	}
	next := sync.OnceFunc(func() { <-c.turn })
	defer next()
	return c.transport.RoundTrip(r.WithContext(httptrace.WithClientTrace(r.Context(), &httptrace.ClientTrace{WroteHeaders: next})))
}
