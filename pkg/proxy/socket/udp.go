//go:build linux

package socket

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"sync"

	"golang.org/x/sys/unix"
)

// maxServers is the number of sockets that Datagrams keeps open.
const maxServers = 256

// Serve calls handle for each datagram of a listener, until the listener is closed. The bytes
// are valid only during the call.
func Serve(c *net.UDPConn, handle func(client, server netip.AddrPort, data []byte)) {
	data, control := make([]byte, 1<<16), make([]byte, 128)
	for {
		n, controlLen, _, client, err := c.ReadMsgUDPAddrPort(data, control)
		if errors.Is(err, net.ErrClosed) {
			return
		}
		if err != nil {
			continue
		}
		messages, _ := unix.ParseSocketControlMessage(control[:controlLen])
		for i := range messages {
			switch to, _ := unix.ParseOrigDstAddr(&messages[i]); to := to.(type) {
			case *unix.SockaddrInet4:
				handle(client, netip.AddrPortFrom(netip.AddrFrom4(to.Addr), uint16(to.Port)), data[:n])
			case *unix.SockaddrInet6:
				handle(client, netip.AddrPortFrom(netip.AddrFrom16(to.Addr), uint16(to.Port)), data[:n])
			}
		}
	}
}

// Datagrams sends UDP in the name of servers. The zero value is ready for use.
type Datagrams struct {
	mu      sync.Mutex
	sockets map[netip.AddrPort]*net.UDPConn
}

// Reply sends one datagram from server to client.
func (d *Datagrams) Reply(client, server netip.AddrPort, data []byte) error {
	for {
		c, err := d.socket(server)
		if err == nil {
			_, err = c.WriteToUDPAddrPort(data, client)
		}
		if !errors.Is(err, net.ErrClosed) { // otherwise another server has just displaced it
			return err
		}
	}
}

func (d *Datagrams) socket(server netip.AddrPort) (*net.UDPConn, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if c := d.sockets[server]; c != nil {
		return c, nil
	}
	if d.sockets == nil || len(d.sockets) >= maxServers {
		for _, c := range d.sockets {
			c.Close()
		}
		d.sockets = map[netip.AddrPort]*net.UDPConn{}
	}
	config := net.ListenConfig{Control: enable(transparent, reuseAddress)}
	c, err := config.ListenPacket(context.Background(), "udp", server.String())
	if err != nil {
		return nil, err
	}
	d.sockets[server] = c.(*net.UDPConn)
	return d.sockets[server], nil
}
