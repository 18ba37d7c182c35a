package egress

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/cli/lab"
	"github.com/weirnet/weir/test/box"
)

// chatter is traffic from pods to a host, in both families: an open flow of UDP, and new connections of TCP.
type chatter struct {
	rounds         atomic.Int64
	sent, answered atomic.Int64 // datagrams
	halt           func()       // ends the sending
	stop           func()
}

func startChatter(t *testing.T, to *host, pods ...*lab.AttachedPod) *chatter {
	c := &chatter{}
	ctx, cancel := context.WithCancel(t.Context())
	var flows []net.Conn
	var senders, readers sync.WaitGroup
	for _, pod := range pods {
		for _, a := range to.addrs {
			flow, err := pod.Netns.Dial(ctx, "udp", netip.AddrPortFrom(a, echoPort).String())
			require.NoError(t, err)
			flows = append(flows, flow)
			readers.Go(func() { c.countAnswers(flow) })
			senders.Go(func() {
				for pace := time.Tick(50 * time.Millisecond); ctx.Err() == nil; <-pace {
					_, _ = sourceWithin(100*time.Millisecond, pod.Netns, "tcp", netip.AddrPortFrom(a, sourcePort)) // the host is the judge
				}
			})
		}
	}

	senders.Go(func() {
		for pace := time.Tick(10 * time.Millisecond); ctx.Err() == nil; <-pace {
			for _, flow := range flows {
				_, _ = flow.Write([]byte{0}) // a failure counts as a loss
				c.sent.Add(1)
			}
			c.rounds.Add(1)
		}
	})

	c.halt = func() {
		cancel()
		senders.Wait()
	}
	c.stop = sync.OnceFunc(func() {
		c.halt()
		for _, flow := range flows {
			_ = flow.Close()
		}
		readers.Wait()
	})
	t.Cleanup(c.stop)
	return c
}

func (c *chatter) countAnswers(flow net.Conn) {
	for {
		_, err := flow.Read(make([]byte, 1))
		if errors.Is(err, net.ErrClosed) {
			return
		}
		if err == nil {
			c.answered.Add(1)
		}
	}
}

// goOn returns after further rounds.
func (c *chatter) goOn(rounds int64) {
	for end := c.rounds.Load() + rounds; c.rounds.Load() < end; {
		time.Sleep(5 * time.Millisecond)
	}
}

// lostNothing ends the chatter.
func (c *chatter) lostNothing(t *testing.T) {
	t.Helper()
	c.halt()
	box.Await(t, func() error {
		if sent, answered := c.sent.Load(), c.answered.Load(); answered != sent {
			return fmt.Errorf("%d of %d datagrams were answered", answered, sent)
		}
		return nil
	})
	c.stop()
}

// dial opens a connection that lasts for the test.
func dial(t *testing.T, from lab.Netns, network string, to netip.Addr, port uint16) net.Conn {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	c, err := from.Dial(ctx, network, netip.AddrPortFrom(to, port).String())
	require.NoError(t, err)
	t.Cleanup(func() { _ = c.Close() })
	return c
}

// echo sends so many bytes, and expects them back.
func echo(c net.Conn, size int, limit time.Duration) error {
	if err := c.SetDeadline(time.Now().Add(limit)); err != nil {
		return err
	}
	message := bytes.Repeat([]byte(secret), size/len(secret)+1)[:size]
	written := make(chan error)
	go func() {
		_, err := c.Write(message)
		written <- err
	}()

	answer := make([]byte, size)
	_, err := io.ReadFull(c, answer)
	if err := errors.Join(err, <-written); err != nil {
		return err
	}
	if !bytes.Equal(answer, message) {
		return errors.New("the answer differs")
	}
	return nil
}

// secret fills the messages of echo.
const secret = "confidential"

// awaitEcho tries new connections of TCP and UDP to each address.
func awaitEcho(t *testing.T, from lab.Netns, to []netip.Addr, port uint16) {
	t.Helper()
	for _, a := range to {
		for _, network := range []string{"tcp", "udp"} {
			box.Await(t, func() error {
				ctx, cancel := context.WithTimeout(t.Context(), time.Second)
				defer cancel()
				c, err := from.Dial(ctx, network, netip.AddrPortFrom(a, port).String())
				if err != nil {
					return err
				}
				defer func() { _ = c.Close() }()
				return errors.Join(echo(c, 100, time.Second), echo(c, 100, time.Second))
			})
		}
	}
}

// awaitReset waits until a connection has ended. One that only hangs does not count.
func awaitReset(t *testing.T, c net.Conn) {
	t.Helper()
	box.Await(t, func() error {
		if err := echo(c, 1, time.Second); err == nil || errors.Is(err, os.ErrDeadlineExceeded) {
			return fmt.Errorf("the connection from %s has not ended: %v", c.LocalAddr(), err)
		}
		return nil
	})
}

// awaitFlowSource waits until the host sees an open flow of UDP to its sourcePort with an address.
func awaitFlowSource(t *testing.T, c net.Conn, want netip.Addr) {
	t.Helper()
	box.Await(t, func() error {
		require.NoError(t, c.SetDeadline(time.Now().Add(200*time.Millisecond)))
		if _, err := c.Write([]byte{0}); err != nil {
			return err
		}
		answer := make([]byte, 64)
		n, err := c.Read(answer)
		if err == nil && string(answer[:n]) != want.String() {
			return fmt.Errorf("the flow from %s has the source %s instead of %s", c.LocalAddr(), answer[:n], want)
		}
		return err
	})
}
