//go:build linux

package stream

import (
	"errors"
	"io"
	"net"
	"sync"
)

// Relay is one direction of a tunnel. The other direction needs a Relay too.
type Relay struct {
	From, To *Conn
	// Allowed, unless it is nil, is asked before bytes are passed on. False resets the tunnel.
	Allowed func() bool
	// Close must close both connections. It is called when the tunnel has ended, maybe by both directions.
	Close func()
}

// Run passes on bytes, a half-close or a reset. It may return early and go on in the background.
func (r *Relay) Run() {
	for resume := r.Run; ; {
		switch err := r.From.Await(resume); {
		case errors.Is(err, ErrParked):
			return
		case errors.Is(err, io.EOF):
			r.To.CloseWrite()
			r.From.OnHangup(r.Close)
			return
		case err != nil, r.Allowed != nil && !r.Allowed():
			r.To.Reset()
			r.From.Reset()
			r.Close()
			return
		}
		// After a failure, the other direction passes on the peer's last bytes and ends the tunnel.
		_ = r.From.Forward(r.To, len(r.From.Buffered()))
	}
}

// Join copies in both directions until both have ended or a connection is closed, and closes both.
func Join(a, b *net.TCPConn) {
	pipe := func(from, to *Conn) {
		err := from.Fill()
		for err == nil {
			if from.Forward(to, len(from.Buffered())) != nil {
				return
			}
			err = from.Fill()
		}
		if errors.Is(err, io.EOF) {
			to.CloseWrite()
			return
		}
		from.Reset()
		to.Reset()
	}
	x, y := New(a), New(b)
	var other sync.WaitGroup
	other.Go(func() { pipe(x, y) })
	pipe(y, x)
	other.Wait()
	x.Close()
	y.Close()
}
