package neighbor

import (
	"context"
	"net"
	"sync"
	"time"

	"github.com/mdlayher/packet"
	"golang.org/x/net/bpf"

	"github.com/weirnet/weir/pkg/util/wait"
)

const (
	// etherType is the first that IEEE 802 leaves to local use. Unlike IP, it needs no address on the link and passes host firewalls.
	etherType = 0x88b5
	maxFrame  = 1500
	sendTime  = 100 * time.Millisecond
)

// Channel carries the speakers' own messages on one device. It is safe for concurrent use.
type Channel struct {
	conn    *packet.Conn
	stop    context.CancelFunc
	reading sync.WaitGroup
}

// OpenChannel gives each message to handle, and sends the results back to its sender.
func OpenChannel(d Device, handle func([]byte) [][]byte) (*Channel, error) {
	filter, err := bpf.Assemble(append(onlyOf(d.Index), bpf.RetConstant{Val: maxFrame}))
	if err != nil {
		return nil, err
	}

	conn, err := packet.Listen(&net.Interface{Index: d.Index, Name: d.Name}, packet.Datagram, etherType, &packet.Config{Filter: filter})
	if err != nil {
		return nil, err
	}

	ctx, stop := context.WithCancel(context.Background())
	c := &Channel{conn: conn, stop: stop}
	c.reading.Go(func() {
		buffer := make([]byte, maxFrame)
		for ctx.Err() == nil {
			n, from, err := conn.ReadFrom(buffer)
			if err != nil { // the device is down, or the socket closed
				wait.Sleep(ctx, 100*time.Millisecond)
				continue
			}
			c.send(from, handle(buffer[:n])...)
		}
	})
	return c, nil
}

// Broadcast sends a message to all hosts of the link. It may get lost.
func (c *Channel) Broadcast(message []byte) {
	c.send(&packet.Addr{HardwareAddr: broadcastMAC}, message)
}

func (c *Channel) send(to net.Addr, messages ...[]byte) {
	_ = c.conn.SetWriteDeadline(time.Now().Add(sendTime))
	for _, m := range messages {
		_, _ = c.conn.WriteTo(m, to)
	}
}

// Close returns when handle runs no longer.
func (c *Channel) Close() {
	c.stop()
	_ = c.conn.Close()
	c.reading.Wait()
}
