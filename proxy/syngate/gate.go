//go:build linux

package syngate

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"os"
	"sync"
	"time"

	"github.com/weirnet/weir/pkg/proxy/wire"
	"github.com/weirnet/weir/proxy/guard"
	"github.com/weirnet/weir/proxy/socket"
)

const (
	// firstRepeat is the time after which TCP first repeats a SYN or its answer (RFC 6298). It then doubles its pauses.
	firstRepeat = time.Second
	// patience lets a client's next segment come after one loss.
	patience = firstRepeat + firstRepeat/2
	// keepExpired covers a client's pauses in its first 15 seconds.
	keepExpired = 8 * firstRepeat
)

// Gate is safe for concurrent use, but calls of Attach and Detach must not overlap. All exported fields are required.
type Gate struct {
	// MayDial must not block.
	MayDial func(guard.Tuple) bool
	// Dial returns a *net.TCPConn, and has its own time limit.
	Dial func(ctx context.Context, network string, client, server netip.AddrPort) (net.Conn, error)
	// Count must not block.
	Count func(wire.Problem)
	// A held SYN takes a place in both. Without one, it passes at once.
	Held, Connections *guard.Quota

	sockets        map[*net.TCPListener]*rawSocket
	readers, dials sync.WaitGroup

	mu      sync.Mutex
	pending map[guard.Tuple]*handshake

	// completed has the synID of each slow handshake for a moment after its end. The listener may accept before
	// the gate has read a repetition, whose dial would leave the server an empty connection.
	completed sync.Map
	// expired has, by synID, the beginning of each handshake whose repetition was lost or read late. The client's
	// pauses keep growing, so a dial that counted from zero again would never outlast one.
	expired sync.Map
}

type synID struct {
	guard.Tuple
	sequence uint32
}

// handshake lasts from a client's first SYN until its connection is accepted.
type handshake struct {
	syn    segment // the newest
	socket *rawSocket
	began  time.Time
	cancel func()       // ends the dial
	expiry *time.Timer  // ends the handshake of a silent client
	server *net.TCPConn // nil during the dial
}

// Attach makes a listener wait for the servers. After an error, it accepts as before.
func (g *Gate) Attach(l *net.TCPListener) error {
	s, err := openRawSocket(l.Addr().(*net.TCPAddr).IP.To4() == nil)
	if err != nil {
		return err
	}
	if err := hideSYNs(l); err != nil {
		return errors.Join(err, s.Close())
	}

	if g.sockets == nil {
		g.sockets = map[*net.TCPListener]*rawSocket{}
	}
	g.sockets[l] = s

	g.readers.Go(func() {
		s.serve(func(received segment) {
			if received.isReset() {
				g.noteReset(received)
			} else if !g.hold(s, received) {
				s.pass(received)
			}
		})
	})
	return nil
}

// Detach lets all listeners accept at once again, also the SYNs that were held. It closes the unclaimed connections.
func (g *Gate) Detach() (err error) {
	for l, s := range g.sockets {
		err = errors.Join(err, showSYNs(l), s.SetReadDeadline(time.Now()))
	}
	g.readers.Wait()

	g.mu.Lock()
	for _, h := range g.pending {
		g.abandon(h)
		if h.server == nil {
			h.socket.pass(h.syn)
		}
	}
	g.mu.Unlock()

	g.dials.Wait()
	for _, s := range g.sockets {
		err = errors.Join(err, s.Close())
	}
	clear(g.sockets)
	return err
}

// Take returns the server of an accepted connection, or nil if that was not dialled.
func (g *Gate) Take(t guard.Tuple) *net.TCPConn {
	g.mu.Lock()
	defer g.mu.Unlock()

	h := g.pending[t]
	if h == nil || h.server == nil {
		return nil
	}
	g.remove(h)

	if time.Since(h.began) > firstRepeat/2 {
		id := synID{t, h.syn.sequence()}
		g.completed.Store(id, nil)
		time.AfterFunc(patience, func() { g.completed.Delete(id) })
	}
	return h.server
}

// noteReset ends a handshake that its client has not completed, which no listener would notice. Health checks do
// that, and so does the kernel of a client that gave up before the answer came.
func (g *Gate) noteReset(reset segment) {
	g.mu.Lock()
	defer g.mu.Unlock()

	// With any other number, the reset follows data or belongs to an earlier connection.
	h := g.pending[reset.Tuple]
	if h != nil && reset.sequence() == h.syn.sequence()+1 && g.remove(h) && h.server != nil {
		socket.Quick(h.server).Reset()
	}
}

// hold reports whether a SYN waits for its server. Repeated SYNs share one dial, and keep it going.
func (g *Gate) hold(from *rawSocket, syn segment) bool {
	g.mu.Lock()
	defer g.mu.Unlock()

	switch h := g.pending[syn.Tuple]; {
	case h == nil:
	case h.syn.sequence() != syn.sequence(): // the client has given up, and uses the port again
		g.abandon(h)
	case h.server != nil:
		return false
	default:
		h.syn = syn
		h.expiry.Reset(time.Since(h.began) + patience)
		return true
	}

	id := synID{syn.Tuple, syn.sequence()}
	if _, repeated := g.completed.Load(id); repeated {
		return false
	}
	if !g.MayDial(syn.Tuple) || !g.reserve(syn.Tuple) {
		return false
	}

	ctx, cancel := context.WithCancel(context.Background())
	h := &handshake{syn: syn, socket: from, began: time.Now(), cancel: cancel}
	if began, resumes := g.expired.Load(id); resumes {
		h.began = began.(time.Time)
	}
	h.expiry = time.AfterFunc(time.Since(h.began)+patience, func() { g.expire(id, h) })
	if g.pending == nil {
		g.pending = map[guard.Tuple]*handshake{}
	}
	g.pending[syn.Tuple] = h

	g.dials.Go(func() {
		server, err := g.Dial(ctx, "tcp", syn.Client, syn.Server)
		switch newest, waits := g.endDial(h, server); {
		case waits && err == nil:
			from.pass(newest)
		case waits && !os.IsTimeout(err):
			from.refuse(newest)
		case err == nil:
			_ = server.Close()
		}
	})
	return true
}

// expire ends the handshake of a silent client.
func (g *Gate) expire(id synID, h *handshake) {
	g.mu.Lock()
	defer g.mu.Unlock()

	g.abandon(h)
	g.expired.Store(id, h.began)
	time.AfterFunc(keepExpired, func() { g.expired.Delete(id) })
}

// reserve takes the places of a handshake. It needs g.mu.
func (g *Gate) reserve(t guard.Tuple) bool {
	if !g.Held.Take(t) {
		g.makeRoom(t)
		if !g.Held.Take(t) {
			g.Count(wire.LimitHandshakes)
			return false
		}
	}

	if !g.Connections.Take(t) { // that is counted when the connection is refused
		g.Held.Release(t)
		return false
	}
	return true
}

// makeRoom ends the unanswered dials of a client and of a server. Those who still wait repeat their SYNs, and get
// new dials. It needs g.mu.
func (g *Gate) makeRoom(t guard.Tuple) {
	overdue := time.Now().Add(-firstRepeat)
	for other, h := range g.pending {
		related := other.Client.Addr() == t.Client.Addr() || other.Server.Addr() == t.Server.Addr()
		if related && h.server == nil && h.began.Before(overdue) {
			g.remove(h)
		}
	}
}

// endDial returns the SYN to answer, unless the handshake has ended meanwhile. server is nil after a failure.
func (g *Gate) endDial(h *handshake, server net.Conn) (newest segment, waits bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if server == nil || g.pending[h.syn.Tuple] != h {
		return h.syn, g.remove(h)
	}

	h.server = server.(*net.TCPConn)
	h.expiry.Reset(patience)
	return h.syn, true
}

// remove reports whether the handshake was still pending. It needs g.mu, like abandon.
func (g *Gate) remove(h *handshake) bool {
	t := h.syn.Tuple
	if g.pending[t] != h {
		return false
	}
	delete(g.pending, t)
	h.cancel()
	h.expiry.Stop()
	g.Held.Release(t)
	g.Connections.Release(t)
	return true
}

func (g *Gate) abandon(h *handshake) {
	if g.remove(h) && h.server != nil {
		_ = h.server.Close()
	}
}
