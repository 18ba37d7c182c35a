//go:build linux

package stream

import (
	"errors"
	"io"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"time"
)

// The ends of a Tunnel.
const (
	Client = iota
	Server
)

// ErrNotRunning means that one end of a tunnel still has another reader. That was resumed, so try again soon.
var ErrNotRunning = errors.New("the tunnel does not run yet")

// Tunnel relays between two connections. Call Run once for each end.
type Tunnel struct {
	Ends [2]*Conn
	// Allowed, unless it is nil, is asked before the bytes of an end are passed on. False resets the tunnel.
	Allowed func(from int) bool
	// Close must close both connections. It is called when the tunnel has ended or moved, maybe more than once.
	Close func()
	// State returns what another process needs to go on. No call of Allowed runs meanwhile.
	State func() any

	stopped atomic.Bool
	readers [2]struct {
		sync.Mutex // held by Run, so no byte moves without it
		started    atomic.Bool
		suspended  bool // Run has returned because of stopped
	}
}

// Run passes on the bytes, the half-close or the reset of one end. It may return early and go on in the background.
func (t *Tunnel) Run(end int) {
	from, to := t.Ends[end], t.Ends[1-end]
	resume := func() { t.Run(end) }

	reader := &t.readers[end]
	reader.Lock()
	defer reader.Unlock()
	reader.started.Store(true)
	if end == Client {
		to.ResetWith(from)
	}

	for !t.stopped.Load() {
		switch err := from.Await(resume); {
		case errors.Is(err, ErrParked):
			return
		case errors.Is(err, io.EOF):
			to.CloseWrite()
			from.OnHangup(t.Close)
			return
		case err != nil, t.Allowed != nil && !t.Allowed(end):
			to.Reset()
			from.Reset()
			t.Close()
			return
		}

		sent, err := to.write(from.Buffered())
		// After a failure, the other reader passes on the peer's last bytes and ends the tunnel.
		if !errors.Is(err, os.ErrDeadlineExceeded) {
			sent = len(from.Buffered())
		}
		from.Discard(sent)
	}
	reader.suspended = true
}

// Move stops the tunnel, and calls send with its sockets and the bytes that were read from each but not passed on.
// After a success it closes its own descriptors, which the peers do not notice. Otherwise the tunnel goes on.
func (t *Tunnel) Move(send func(sockets [2]*net.TCPConn, unsent [2][]byte) error) error {
	for end, c := range t.Ends {
		if !t.readers[end].started.Load() && shared.wakeReader(c) {
			return ErrNotRunning
		}
	}

	t.setStopped(true, time.Unix(1, 0)) // the deadline interrupts a blocked write
	for end := range t.readers {
		t.readers[end].Lock()
		defer t.readers[end].Unlock()
	}

	client, server := t.Ends[Client], t.Ends[Server]
	client.share(true)
	server.share(true)
	err := send([2]*net.TCPConn{client.tcp, server.tcp}, [2][]byte{client.unread, server.unread})
	if err == nil {
		t.Close()
		return nil
	}

	client.share(false)
	server.share(false)
	t.setStopped(false, time.Time{})
	for end := range t.readers {
		if t.readers[end].suspended {
			t.readers[end].suspended = false
			go t.Run(end)
		}
	}
	return err
}

func (t *Tunnel) setStopped(stopped bool, writeDeadline time.Time) {
	t.stopped.Store(stopped)
	for _, c := range t.Ends {
		_ = c.tcp.SetWriteDeadline(writeDeadline) // it fails only if the connection is closed
	}
}

// Adopt returns the ends of a tunnel that another process has moved.
func Adopt(sockets [2]*net.TCPConn, unsent [2][]byte) (ends [2]*Conn) {
	for end, tcp := range sockets {
		ends[end] = New(tcp)
		ends[end].unread = unsent[end]
	}
	return ends
}
