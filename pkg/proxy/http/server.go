package http

import (
	"bytes"
	"context"
	"log"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/weirnet/weir/pkg/proxy/guard"
	"github.com/weirnet/weir/pkg/proxy/socket"
	"github.com/weirnet/weir/pkg/proxy/wire"
)

const (
	maxHeaderBytes = 60 << 10
	maxAnswerHead  = 1 << 20
	maxStreams     = 1024 // of one HTTP/2 connection
	idleTimeout    = time.Hour
)

// Config holds the needs of a Server.
type Config struct {
	Guard *guard.Guard
	// Dial connects to server in the name of client.
	Dial func(ctx context.Context, network string, client, server netip.AddrPort) (net.Conn, error)
	// HeaderTimeout limits the time in which a client sends the head of a request.
	HeaderTimeout time.Duration
	// Requests limits the requests in progress.
	Requests *guard.Quota
	Log      *slog.Logger
}

// Server proxies connections.
type Server struct {
	config   Config
	errorLog *log.Logger
	draining atomic.Bool
	conns    sync.Map // its keys are the open *conn
}

// NewServer returns a Server; it has nothing to start or stop.
func NewServer(config Config) *Server {
	return &Server{config: config, errorLog: slog.NewLogLogger(config.Log.Handler(), slog.LevelDebug)} // clients can cause these
}

// streamWindow limits the bytes of one HTTP/2 stream that wait in the proxy.
const streamWindow = 256 << 10

// Serve serves a connection in the background, and calls done when it has closed it.
func (s *Server) Serve(client *net.TCPConn, flow *guard.Flow, done func()) {
	c := &conn{batcher: batcher{Conn: socket.Quick(client)}, server: s, flow: flow, address: flow.Server.String()}
	var cancel func()
	c.ctx, cancel = context.WithCancel(context.Background())
	c.closed = sync.OnceFunc(func() { s.conns.Delete(c); cancel(); done() })
	c.reader = &http.Server{
		Handler:           http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { s.serveRequest(c, w, r) }),
		ReadHeaderTimeout: s.config.HeaderTimeout,
		IdleTimeout:       idleTimeout,
		MaxHeaderBytes:    maxHeaderBytes,
		Protocols:         new(http.Protocols),
		HTTP2:             &http.HTTP2Config{MaxConcurrentStreams: maxStreams, MaxReadFrameSize: 16 << 10, MaxReceiveBufferPerStream: streamWindow},
		ErrorLog:          s.errorLog,

		DisableGeneralOptionsHandler: true,
	}
	c.reader.Protocols.SetHTTP1(true)
	c.reader.Protocols.SetUnencryptedHTTP2(true)
	s.conns.Store(c, nil)
	_ = c.reader.Serve(&oneConn{c}) // it returns at the second Accept
}

// Drain asks each client to reconnect, with the answer to its next request. Idle connections
// stay open, because closing one could lose a request that is under way.
func (s *Server) Drain() { s.draining.Store(true) }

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

// conn is the connection of a client.
type conn struct {
	batcher
	server *Server
	reader *http.Server // of this connection alone, so that dismiss can shut it down
	flow   *guard.Flow
	ctx    context.Context // ends with the connection
	closed func()

	address   string // of the server
	idle      idle   // only HTTP/1 uses it
	first     sync.Once
	transport *http.Transport // only HTTP/2 uses it
	turn      chan struct{}   // holds a value while an HTTP/2 request waits for its stream
	handled   atomic.Bool     // a request has reached serveRequest
	requests  atomic.Int32    // in progress
}

func (c *conn) Close() error {
	defer c.closed()
	return c.batcher.Close()
}

// dismiss tells the client that the server has ended its connection. The client's connection is
// bound to one address, so it would otherwise stay with a backend that is gone. Requests in
// progress are answered first; HTTP/2 clients get GOAWAY.
func (c *conn) dismiss() {
	noWait, cancel := context.WithCancel(c.ctx)
	cancel()
	_ = c.reader.Shutdown(noWait)
}

// abort resets the connection, so that the client cannot take a part of an answer for the whole.
func (c *conn) abort() {
	c.Reset()
	c.closed()
}

// Write logs the answer of net/http to a first request that it cannot read, such as a TLS
// handshake. The library has no hook for that.
func (c *conn) Write(p []byte) (int, error) {
	if rest, ok := bytes.CutPrefix(p, []byte("HTTP/1.1 ")); ok && !c.handled.Load() && len(rest) >= 3 {
		if sides, _ := c.flow.RulesNow(); len(sides) > 0 {
			status, _ := strconv.Atoi(string(rest[:3]))
			c.server.log(sides[:1], wire.HTTP{Status: status}, "the client sent no valid HTTP request; HTTP rules cannot read TLS")
		}
	}
	return c.batcher.Write(p)
}

// upstream is a connection to the server. It ends with the client's at the latest.
type upstream struct {
	batcher
	client *conn
	forget func() bool // false if the client has left
}

func (u *upstream) Close() error {
	if u.forget() && u.http2.Load() { // the transport closes only after an error or GOAWAY
		u.client.dismiss()
	}
	return u.batcher.Close()
}

func (c *conn) dial(ctx context.Context) (*upstream, error) {
	u, err := c.server.config.Dial(ctx, "tcp", c.flow.Client, c.flow.Server)
	if err != nil {
		c.dismiss()
		return nil, err
	}
	server := &upstream{batcher: batcher{Conn: socket.Quick(u)}, client: c}
	server.http2.Store(c.http2.Load())
	server.forget = context.AfterFunc(c.ctx, func() { server.batcher.Close() })
	return server, nil
}
