package cmd

import (
	"fmt"
	"io"
	"net"
	"os"
	"syscall"
	"time"

	"github.com/weirnet/weir/pkg/proxy/wire"
	"github.com/weirnet/weir/proxy/socket"
)

const (
	handOverTimeout = 20 * time.Second
	forwardTimeout  = 5 * time.Second
)

// openSockets takes the sockets of a running proxy, or opens new ones.
func (p *proxy) openSockets() (err error) {
	if p.listeners, err = socket.Listen(); err != nil {
		return err
	}
	taken, err := p.takeOver()
	if err != nil && !hangs(err) {
		taken, err = p.takeOver() // the other proxy may have ended just now
	}
	switch {
	case hangs(err): // if it wakes up, it notices the new socket and retires
		p.log.Warn("the former proxy hangs, so this one opens its own sockets", "error", err)
		return p.listenForAgent()
	case isAbsent(err):
		return p.listenForAgent()
	case err != nil:
		return fmt.Errorf("take over from the proxy at %s: %w", p.socket, err)
	}
	p.log.Info("took over from the former proxy")
	p.control = taken[0].(*net.UnixListener)
	unused := taken[1:]
	if socket.SameNetns(taken[1], p.listeners[0]) { // otherwise the agent has made the namespace anew
		p.listeners, unused = unused, p.listeners
	}
	for _, s := range unused {
		s.Close()
	}
	return nil
}

func (p *proxy) listenForAgent() (err error) {
	if info, err := os.Lstat(p.socket); err == nil && info.Mode()&os.ModeSocket != 0 {
		_ = os.Remove(p.socket) // if this fails, so does the next step
	}
	defer syscall.Umask(syscall.Umask(0o177))
	if p.control, err = net.ListenUnix("unix", &net.UnixAddr{Name: p.socket}); err != nil {
		return fmt.Errorf("open the socket for the agent: %w; check --socket", err)
	}
	p.control.SetUnlinkOnClose(false)
	return nil
}

// call sends a message to the active proxy. The timeout covers the whole connection.
func (p *proxy) call(m wire.Message, timeout time.Duration) (*wire.Conn, error) {
	conn, err := net.DialTimeout("unix", p.socket, timeout)
	if err != nil {
		return nil, err
	}
	c := wire.NewConn(conn)
	_ = c.SetDeadline(time.Now().Add(timeout))
	if _, err = c.Receive(); err == nil { // Hello
		err = c.Send(m)
	}
	if err != nil {
		c.Close()
		return nil, err
	}
	return c, nil
}

// takeOver returns the active proxy's socket for the agent, followed by its listeners.
func (p *proxy) takeOver() ([]socket.Socket, error) {
	c, err := p.call(wire.Message{HandOver: true}, handOverTimeout)
	if err != nil {
		return nil, err
	}
	defer c.Close()
	taken, err := socket.Receive(c.Conn.(*net.UnixConn))
	if err == nil {
		_, _ = io.Copy(io.Discard, c) // it ends when the other has saved its state, or has died
	}
	return taken, err
}

// retire stops listening and writing. It gives the sockets to successor, unless that is nil.
// After an error nothing has changed.
func (p *proxy) retire(successor *net.UnixConn) error {
	p.owner.Lock()
	defer p.owner.Unlock()
	if p.active.Err() != nil {
		return nil
	}
	p.saveNames()
	if err := p.gate.Detach(); err != nil {
		p.log.Warn("cannot release the held connections", "error", err)
	}
	sockets := append([]socket.Socket{p.control}, p.listeners...)
	if successor != nil {
		if err := socket.Send(successor, sockets); err != nil {
			p.attachGate()
			return err
		}
	}
	for _, s := range sockets {
		s.Close()
	}
	p.deactivate()
	return nil
}

// retireIfReplaced notices a successor that could not take over, because this proxy hung or its socket's file was gone.
// No agent can reach this proxy then, and only a retired one follows the policies that its successor stores.
func (p *proxy) retireIfReplaced() {
	file, err := os.Stat(p.socket)
	if err != nil || file.Mode().Type() != os.ModeSocket || os.SameFile(file, p.controlFile) {
		return
	}

	p.log.Warn("another proxy has replaced the socket", "socket", p.socket)
	_ = p.retire(nil) // only a hand-over can fail
}

// drainConnections serves the open connections until they end or the time is over.
func (p *proxy) drainConnections() {
	p.readers.Wait()
	p.http.Drain()
	p.log.Info("draining", "connections", p.connections.Used(), "limit", p.drain)
	go p.followPolicy()
	go p.moveTunnels()
	for end := time.Now().Add(p.drain); ; time.Sleep(tick) {
		done := p.connections.Used()+p.queries.Used() == 0 && len(p.tunnels.All()) == 0 || time.Now().After(end)
		if p.sendLog(p.forward); done {
			if cut := p.requests.Used() + len(p.tunnels.All()); cut > 0 && p.connections.Used() > 0 {
				_ = p.forward(wire.Message{Cut: cut}) // there may be no other proxy
			}
			p.log.Info("drained", "connections", p.connections.Used())
			return
		}
	}
}

// forward passes a message to the active proxy and waits until that has handled it.
func (p *proxy) forward(m wire.Message) error {
	c, err := p.call(m, forwardTimeout)
	if err != nil {
		return err
	}
	defer c.Close()
	_, err = c.Receive()
	return err
}

// Learn implements dns.Names. A retired proxy leaves the work to the active one.
func (p *proxy) Learn(a wire.Answer) (hold func()) {
	if p.whileActive(func() { hold = p.learn(a) }) {
		return hold
	}
	return func() {
		if m := (wire.Message{Learn: &a}); p.forward(m) != nil {
			_ = p.forward(m) // that proxy may have retired too; without one the address stays closed
		}
	}
}

// Selects implements dns.Names.
func (p *proxy) Selects(name string) bool {
	pods := p.pods.Load()
	return pods != nil && pods.Selects(name)
}
