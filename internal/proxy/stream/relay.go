//go:build linux

package stream

import (
	"errors"
	"io"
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
