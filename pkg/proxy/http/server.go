package http

import (
	"bytes"
	"context"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptrace"
	"net/netip"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/weirnet/weir/pkg/proxy/guard"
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
	server   *http.Server
	draining atomic.Bool
}

type connKey struct{}

// NewServer returns a Server; it has nothing to start or stop.
func NewServer(config Config) *Server {
	s := &Server{config: config}
	s.server = &http.Server{
		Handler:           http.HandlerFunc(s.serveRequest),
		ReadHeaderTimeout: config.HeaderTimeout,
		IdleTimeout:       idleTimeout,
		MaxHeaderBytes:    maxHeaderBytes,
		Protocols:         new(http.Protocols),
		HTTP2:             &http.HTTP2Config{MaxConcurrentStreams: maxStreams, MaxReadFrameSize: 16 << 10, MaxReceiveBufferPerStream: streamWindow},
		ErrorLog:          slog.NewLogLogger(config.Log.Handler(), slog.LevelDebug), // clients can cause these
		ConnContext:       func(ctx context.Context, c net.Conn) context.Context { return context.WithValue(ctx, connKey{}, c) },

		DisableGeneralOptionsHandler: true,
	}
	s.server.Protocols.SetHTTP1(true)
	s.server.Protocols.SetUnencryptedHTTP2(true)
	return s
}

// streamWindow limits the bytes of one HTTP/2 stream that wait in the proxy.
const streamWindow = 256 << 10

// Serve serves a connection in the background, and calls done when it has closed it.
func (s *Server) Serve(client *net.TCPConn, flow *guard.Flow, done func()) {
	c := &conn{TCPConn: client, server: s, flow: flow}
	var cancel func()
	c.ctx, cancel = context.WithCancel(context.Background())
	c.closed = sync.OnceFunc(func() { cancel(); done() })
	_ = s.server.Serve(&oneConn{c}) // it returns at the second Accept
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
	*net.TCPConn
	server *Server
	flow   *guard.Flow
	ctx    context.Context // ends with the connection
	closed func()

	first     sync.Once
	transport *http.Transport
	turn      chan struct{} // holds a value while an HTTP/2 request waits for its stream
	handled   atomic.Bool   // a request has reached serveRequest
}

func (c *conn) Close() error {
	defer c.closed()
	return c.TCPConn.Close()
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
	return c.TCPConn.Write(p)
}

// roundTrip sends a request to the connection's original destination.
func (c *conn) roundTrip(r *http.Request, http2 bool) (*http.Response, error) {
	c.first.Do(func() {
		c.transport = &http.Transport{
			DialContext:            c.dial,
			DisableCompression:     true,
			ExpectContinueTimeout:  time.Second,
			MaxResponseHeaderBytes: maxAnswerHead,
			MaxConnsPerHost:        1,
			Protocols:              new(http.Protocols),
			// Streams beyond the limit of the server wait, as they would without the proxy.
			HTTP2: &http.HTTP2Config{StrictMaxConcurrentRequests: true, MaxReceiveBufferPerStream: streamWindow},
		}
		c.transport.Protocols.SetHTTP1(!http2)
		c.transport.Protocols.SetUnencryptedHTTP2(http2)
		c.turn = make(chan struct{}, 1)
	})
	if http2 {
		// net/http counts waiting requests as open streams, and deadlocks if they fill the
		// server's limit. So only one request at a time may wait there.
		select {
		case c.turn <- struct{}{}:
		case <-r.Context().Done():
			return nil, r.Context().Err()
		}
		next := sync.OnceFunc(func() { <-c.turn })
		defer next()
		r = r.WithContext(httptrace.WithClientTrace(r.Context(), &httptrace.ClientTrace{WroteHeaders: next}))
	}
	return c.transport.RoundTrip(r)
}

// upstream is a connection to the server. It ends with the client's at the latest.
type upstream struct {
	*net.TCPConn
	forget func() bool
}

func (u upstream) Close() error {
	u.forget()
	return u.TCPConn.Close()
}

func (c *conn) dial(context.Context, string, string) (net.Conn, error) {
	u, err := c.server.config.Dial(c.ctx, "tcp", c.flow.Client, c.flow.Server)
	if err != nil {
		return nil, err
	}
	return &upstream{u.(*net.TCPConn), context.AfterFunc(c.ctx, func() { u.Close() })}, nil
}
