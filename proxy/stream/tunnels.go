//go:build linux

package stream

import (
	"encoding/json"
	"errors"
	"maps"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/proxy/guard"
	"github.com/weirnet/weir/proxy/socket"
)

// ListedTunnel is a tunnel of this process.
type ListedTunnel struct {
	*Tunnel
	Flow   guard.Tuple
	Parser types.Parser
}

// Tunnels lists the open tunnels. It is safe for concurrent use, and nil lists nothing.
type Tunnels struct {
	mu   sync.Mutex
	open map[ListedTunnel]bool
}

// Add lists a tunnel until remove is called.
func (r *Tunnels) Add(t ListedTunnel) (remove func()) {
	if r == nil {
		return func() {}
	}

	r.mu.Lock()
	defer r.mu.Unlock()
	if r.open == nil {
		r.open = map[ListedTunnel]bool{}
	}
	r.open[t] = true

	return func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		delete(r.open, t)
	}
}

// All returns the open tunnels.
func (r *Tunnels) All() []ListedTunnel {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Collect(maps.Keys(r.open))
}

// TunnelDescription must stay readable for other releases.
type TunnelDescription struct {
	Flow   guard.Tuple     `json:"flow"`
	Parser types.Parser    `json:"parser"`
	State  json.RawMessage `json:"state"`
	Unsent [2][]byte       `json:"unsent"`
}

// Send moves the tunnel to the process that calls ReceiveTunnel. After an error the tunnel goes on here. c needs a deadline.
func (t ListedTunnel) Send(c *net.UnixConn) error {
	return t.Move(func(sockets [2]*net.TCPConn, unsent [2][]byte) error {
		state, err := json.Marshal(t.State())
		if err != nil {
			return err
		}
		if err = socket.Send(c, []socket.Socket{sockets[0], sockets[1]}); err != nil {
			return err
		}

		receipt := make([]byte, 1)
		d := TunnelDescription{Flow: t.Flow, Parser: t.Parser, State: state, Unsent: unsent}
		if err = json.NewEncoder(c).Encode(d); err == nil {
			_, err = c.Read(receipt)
		}

		if err != nil && errors.Join(c.CloseRead(), c.SetDeadline(time.Time{})) == nil {
			if n, _ := c.Read(receipt); n == 1 { // this read does not block
				return nil
			}
		}
		return err
	})
}

// ReceiveTunnel takes one tunnel. prepare may refuse it; otherwise it returns the function that will run the tunnel.
func ReceiveTunnel(c *net.UnixConn, prepare func(TunnelDescription) (run func(ends [2]*Conn), err error)) (err error) {
	received, err := socket.Receive(c)
	defer func() {
		if err == nil {
			return
		}
		for _, s := range received {
			_ = s.Close()
		}
	}()

	var sockets [2]*net.TCPConn
	if len(received) == len(sockets) {
		for i := range sockets {
			sockets[i], _ = received[i].(*net.TCPConn)
		}
	}
	if slices.Contains(sockets[:], nil) {
		return errors.Join(errors.New("the two connections of a tunnel did not arrive"), err)
	}

	var d TunnelDescription
	if err := json.NewDecoder(c).Decode(&d); err != nil {
		return err
	}
	run, err := prepare(d)
	if err != nil {
		return err
	}

	if _, err := c.Write([]byte{'\n'}); err != nil {
		return err
	}
	run(Adopt(sockets, d.Unsent))
	return nil
}
