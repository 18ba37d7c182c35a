package http

import (
	"context"
	"log/slog"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"github.com/weirnet/weir/pkg/proxy/wire"
	"github.com/weirnet/weir/proxy/guard"
	"github.com/weirnet/weir/proxy/stream"
)

const (
	maxHeaderBytes = 64 << 10
	maxAnswerHead  = 1 << 20     // also of a request in HTTP/2 that no rule reads
	maxLargeHeads  = 64          // connections in HTTP/2 whose client has exceeded maxHeaderBytes
	idleTimeout    = time.Hour   // of a client without a connection to its server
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
	// Tunnels may be nil.
	Tunnels *stream.Tunnels
	// Log is not used.
	Log *slog.Logger
}

// Server proxies connections.
type Server struct {
	config     Config
	largeHeads *guard.Quota
	draining   atomic.Bool
	conns      sync.Map // its keys are the open *conn
}

// NewServer returns a Server; it has nothing to start or stop.
func NewServer(config Config) *Server {
	return &Server{config: config, largeHeads: guard.NewQuota(maxLargeHeads)}
}

// Serve serves a connection in the background, and calls done when it has closed it.
// server is a new connection to the server, or nil. With one, the server decides how long the client may stay silent.
func (s *Server) Serve(client, server *net.TCPConn, flow *guard.Flow, done func()) {
	c := s.newConn(stream.New(client), flow, done)
	if server != nil {
		c.dialled = stream.New(server)
		c.watch = time.AfterFunc(watchDelay, c.watchDialled)
	}
	if s.conns.Store(c, nil); server == nil {
		if row, _ := flow.Row(); row.Egress.Sets[0] != 0 { // the pool of a local pod, and no flood from outside
			c.setTimeout(idleTimeout, wire.LimitIdleTime)
		} else {
			c.setTimeout(s.config.HeaderTimeout, wire.LimitRequestHeadTime)
		}
	}
	go c.readRequests()
}

func (s *Server) newConn(client *stream.Conn, flow *guard.Flow, done func()) *conn {
	c := &conn{server: s, flow: flow, client: client, done: done}
	c.ctx, c.cancel = context.WithCancel(context.Background())
	return c
}

// Drain asks each client to reconnect, with the answer to its next request. Idle connections
// stay open, because closing one could lose a request that is under way.
func (s *Server) Drain() { s.draining.Store(true) }
