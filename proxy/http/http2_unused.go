package http

import (
	"errors"
	"sync/atomic"

	"golang.org/x/net/http2"

	"github.com/weirnet/weir/pkg/proxy/wire"
)

// farewell is the last ping to a server that is dismissed.
var farewell = [8]byte{'f', 'a', 'r', 'e', 'w', 'e', 'l', 'l'}

var errDismissed = errors.New("the server has answered its last ping")

// earlyServer is what a client has exchanged with a server that was dialled before any request. A denial closes that
// connection, and the next allowed request opens another, which must begin where the first one ended.
type earlyServer struct {
	isLeaving      atomic.Bool
	unacknowledged atomic.Int32 // SETTINGS of the server

	// These belong to readClient.
	isUsed   bool            // a request was allowed, so the connection stays
	settings []http2.Setting // of the client
	credit   int64           // for the server's window

	// These belong to readServer.
	hasLeft bool
	offered uint32 // for the client's window
	advance uint32 // the part of that which the next server has not offered yet
}

// dismissUnusedServer leaves the relay as if the server had not been dialled yet.
func (r *relay) dismissUnusedServer() {
	if r.server == nil || r.early.isUsed {
		return
	}

	// The server answers in order, so after this ping it owes the client nothing.
	r.early.isLeaving.Store(true)
	r.server.queue(func(w *http2.Framer) error { return w.WritePing(false, farewell) })
	if !r.awaitServer(r.serverEnded) || !r.early.hasLeft {
		return
	}
	r.early.isLeaving.Store(false)

	r.server = nil
	r.conn.closeUpstream()
	r.conn.setTimeout(idleTimeout, wire.LimitIdleTime)

	r.settings = r.early.settings
	r.credit = r.early.credit
	r.early.advance = r.early.offered
	r.ownAcks = r.early.unacknowledged.Load()
	r.serverOwesAck = true
}

// replaceServer starts to read the second connection. The client already uses the windows that the server is about
// to announce, and some servers apply them only after the acknowledgement.
func (r *relay) replaceServer() {
	r.expectGreeting()
	go r.readServer()
	r.awaitGreeting()
	r.server.queue((*http2.Framer).WriteSettingsAck)
	r.ownAcks++
}

// offer takes the server's update of the connection's window, and returns the part that the client has not got yet.
func (e *earlyServer) offer(n uint32) uint32 {
	repaid := min(e.advance, n)
	e.advance -= repaid
	e.offered += n
	return n - repaid
}
