package http

import (
	"context"
	"log"
	"log/slog"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"github.com/weirnet/weir/internal/proxy/stream"
	"github.com/weirnet/weir/pkg/proxy/guard"
)

const (
	maxHeaderBytes = 64 << 10
	maxAnswerHead  = 1 << 20
	idleTimeout    = time.Hour   // of HTTP/2, and of a client without a connection to its server
	continueWait   = time.Second // for a server that ignores Expect: 100-continue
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

// Serve serves a connection in the background, and calls done when it has closed it.
func (s *Server) Serve(client *net.TCPConn, flow *guard.Flow, done func()) {
	c := &conn{server: s, flow: flow, client: stream.New(client), done: done}
	c.ctx, c.cancel = context.WithCancel(context.Background())
	s.conns.Store(c, nil)
	c.setTimeout(s.config.HeaderTimeout)
	go c.readRequests()
}

// Drain asks each client to reconnect, with the answer to its next request. Idle connections
// stay open, because closing one could lose a request that is under way.
func (s *Server) Drain() { s.draining.Store(true) }
