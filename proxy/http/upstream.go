package http

import (
	"net"
	"time"

	"github.com/weirnet/weir/proxy/stream"
)

// watchDelay spares the usual client, which sends at once, the system calls of watching its server.
const watchDelay = 25 * time.Millisecond

// watchDialled ends the connection if the server closes before it is needed. Nobody reads the server until then,
// because the client has not shown its version of HTTP.
func (c *conn) watchDialled() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.dialled == nil {
		return
	}
	c.dialled.OnPeerClose(func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		if c.dialled != nil {
			c.finishLocked()
		}
	})
}

// takeDialled needs c.mu. It returns nil if the server was not dialled early.
func (c *conn) takeDialled() *stream.Conn {
	dialled := c.dialled
	if dialled != nil && !c.watch.Stop() {
		dialled.StopWatching()
	}
	c.dialled = nil
	return dialled
}

// closeDialled is for a refused request. A server with one worker would wait on the empty connection, and serve nobody.
func (c *conn) closeDialled() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if dialled := c.takeDialled(); dialled != nil {
		dialled.Close()
	}
}

// connect sets upstream. It returns net.ErrClosed if the connection has ended.
func (c *conn) connect() error {
	upstream := c.dialled
	if upstream == nil {
		stop := c.client.WatchReset(c.abort)
		tcp, err := c.server.config.Dial(c.ctx, "tcp", c.flow.Client, c.flow.Server)
		stop()
		if err != nil {
			return err
		}
		upstream = stream.New(tcp.(*net.TCPConn))
	}

	c.mu.Lock()
	defer c.mu.Unlock()
	c.takeDialled()
	if c.closed || c.linger != nil {
		upstream.Close()
		return net.ErrClosed
	}
	upstream.ResetWith(c.client)
	c.upstream = upstream
	return nil
}
