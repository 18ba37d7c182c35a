package http

import (
	"cmp"
	"context"
	"errors"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/weirnet/weir/pkg/proxy/wire"
	"github.com/weirnet/weir/proxy/guard"
	"github.com/weirnet/weir/proxy/http/http1"
	"github.com/weirnet/weir/proxy/stream"
)

// lingerTimeout is the silence of a client after which a finished connection is closed. Closing
// it during an upload would reset it, and the client might never read its last answer.
const lingerTimeout = time.Second

// conn is the connection of a client. It has at most one connection to the server, whose end it
// shares. In HTTP/1, readRequests reads the client, and readAnswers the server.
type conn struct {
	server   *Server
	flow     *guard.Flow
	client   *stream.Conn
	ctx      context.Context // ends with the connection
	cancel   func()
	done     func()
	requests atomic.Int32 // in progress

	// These belong to readRequests.
	timeout  *time.Timer // closes the connection; nil: no limit
	isHTTP1  bool        // the first request has been read
	discards bool        // a body was given up, so the bytes that follow are no request

	// unfinished belongs to readAnswers. It is the last exchange, if the answer was complete before the upload.
	unfinished *exchange

	// turn is locked from the start of an exchange to the end of its answer, so a pipelined request
	// waits. Its holder may write to the client, and sets tunnel.
	turn   sync.Mutex
	tunnel atomic.Pointer[stream.Tunnel]

	mu         sync.Mutex
	dialled    *stream.Conn // before the first request; only the client's reader changes it
	watch      *time.Timer  // of dialled
	upstream   *stream.Conn // changed only with the turn, and never during an upload
	current    *exchange    // nil: the server owes no answer
	linger     *time.Timer  // not nil after finish
	halfClosed bool         // by the client
	closed     bool
}

// setTimeout replaces the time after which the connection is closed at a limit; 0 means never.
func (c *conn) setTimeout(d time.Duration, limit wire.Problem) {
	c.clearTimeout()
	if d == 0 {
		return
	}
	c.timeout = time.AfterFunc(d, func() {
		if c.ctx.Err() == nil {
			c.count(limit)
			c.close()
		}
	})
}

func (c *conn) clearTimeout() {
	if c.timeout != nil {
		c.timeout.Stop()
	}
	c.timeout = nil
}

func (c *conn) count(limit wire.Problem) { c.server.config.Guard.Count(limit) }

// countIfTooLong is for the errors of reading a message in HTTP/1.
func (c *conn) countIfTooLong(err error, limit wire.Problem) {
	if errors.Is(err, errHeadTooLong) || http1.IsTooLong(err) {
		c.count(limit)
	}
}

// awaitTurn notices a reset of the client while a pipelined request waits.
func (c *conn) awaitTurn() {
	if !c.turn.TryLock() {
		stop := c.client.WatchReset(c.abort)
		c.turn.Lock()
		stop()
	}
}

// begin leaves the answer of an exchange, and the turn, to readAnswers. It returns net.ErrClosed
// if the connection has ended.
func (c *conn) begin(e *exchange) error {
	isFirst := c.upstream == nil
	if isFirst {
		if err := c.connect(); err != nil {
			return err
		}
	}

	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed || c.linger != nil {
		return net.ErrClosed
	}
	c.current = e
	if isFirst {
		go c.readAnswers()
	}
	return nil
}

// nextExchange returns the exchange that waits for an answer. Without one, the server has closed
// or spoken out of turn, and the connection is finished before a request can follow.
func (c *conn) nextExchange() *exchange {
	c.mu.Lock()
	defer c.mu.Unlock()
	e := c.current
	c.current = nil
	if e == nil {
		c.finishLocked()
	}
	return e
}

// dropUpstream closes a connection on which the server has sent more than its answer, so that those
// bytes never answer the next request. That gets another connection.
func (c *conn) dropUpstream(e *exchange) {
	if !e.uploaded.Load() {
		c.finish()
		return
	}
	e.upload.Wait()
	c.closeUpstream()
}

// closeUpstream needs the turn, and no upload may be in progress.
func (c *conn) closeUpstream() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.upstream.Close()
	c.upstream = nil
	if c.halfClosed || c.discards {
		c.finishLocked()
	}
}

// forwardHalfClose tells the server that the client will send no more.
func (c *conn) forwardHalfClose() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.halfClosed = true
	if c.upstream == nil {
		c.finishLocked()
	} else {
		c.upstream.CloseWrite()
	}
}

// finish ends the connection after the last answer, and gives the client time to read that.
func (c *conn) finish() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.finishLocked()
}

func (c *conn) finishLocked() {
	if c.closed || c.linger != nil {
		return
	}
	c.linger = time.AfterFunc(lingerTimeout, c.endLinger)
	c.client.CloseWrite()
	if c.upstream != nil {
		c.upstream.Close()
	}
}

// endLinger waits for a client that pauses before it has read all. It leaves a silent one to the
// kernel, which goes on sending as it would for the server itself.
func (c *conn) endLinger() {
	if c.client.IsSending() && !c.client.IsPeerSilent() {
		c.keepLingering()
	} else {
		c.close()
	}
}

// keepLingering reports whether the connection is finished, and if so, gives the client more time.
func (c *conn) keepLingering() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.linger != nil {
		c.linger.Reset(lingerTimeout)
	}
	return c.closed || c.linger != nil
}

func (c *conn) close() { c.end((*stream.Conn).Close) }

// abort resets the connection, so that nobody can take a part of a message for the whole.
func (c *conn) abort() { c.end((*stream.Conn).Reset) }

func (c *conn) end(closeSocket func(*stream.Conn)) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed {
		return
	}
	c.closed = true

	closeSocket(c.client)
	if server := cmp.Or(c.upstream, c.dialled); server != nil {
		closeSocket(server)
	}
	if c.linger != nil {
		c.linger.Stop()
	}

	c.server.conns.Delete(c)
	c.cancel()
	c.done()
}
