//go:build linux

package stream

import (
	"bytes"
	"crypto/rand"
	"errors"
	"io"
	"net"
	"path/filepath"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func pair[C net.Conn](t *testing.T, network, address string) (dialled, accepted C) {
	l, err := net.Listen(network, address)
	require.NoError(t, err)
	a, err := net.Dial(network, l.Addr().String())
	require.NoError(t, err)
	b, err := l.Accept()
	require.NoError(t, errors.Join(err, l.Close(), a.SetDeadline(time.Now().Add(time.Minute))))
	t.Cleanup(func() { _, _ = a.Close(), b.Close() })
	return a.(C), b.(C)
}

func TestOnlyOneProcessGoesOnAndNoByteIsLost(t *testing.T) {
	var current ListedTunnel
	run := func(ends [2]*Conn) {
		current = ListedTunnel{Tunnel: &Tunnel{Ends: ends, State: func() any { return nil }, Close: func() { ends[0].Close(); ends[1].Close() }}}
		go current.Run(Client)
		go current.Run(Server)
	}
	client, in := pair[*net.TCPConn](t, "tcp", "127.0.0.1:0")
	server, out := pair[*net.TCPConn](t, "tcp", "127.0.0.1:0")
	run([2]*Conn{New(in), New(out)})
	data := make([]byte, 30<<20) // more than the sockets hold, so the tunnel blocks
	_, _ = rand.Read(data)
	go func() { _, _ = client.Write(data); _ = client.CloseWrite() }()
	require.NoError(t, server.CloseWrite())

	var got bytes.Buffer
	outcomes, socket := map[bool]int{}, filepath.Join(t.TempDir(), "s")
	for i := range 24 {
		_, err := io.CopyN(&got, server, int64(i)<<15)
		require.NoError(t, err)
		sender, receiver := pair[*net.UnixConn](t, "unix", socket)
		var sendErr error
		var sending sync.WaitGroup
		old := current
		sending.Go(func() {
			for sendErr = ErrNotRunning; errors.Is(sendErr, ErrNotRunning); {
				sendErr = old.Send(sender)
			}
		})
		err = ReceiveTunnel(receiver, func(TunnelDescription) (func([2]*Conn), error) {
			switch i % 4 {
			case 1:
				return nil, errors.ErrUnsupported
			case 2: // the sender gives up just now
				assert.NoError(t, sender.SetDeadline(time.Now()))
			case 3:
				assert.NoError(t, sender.SetDeadline(time.Now()))
				sending.Wait()
			}
			return run, nil
		})
		require.NoError(t, receiver.Close())
		sending.Wait()
		require.Equal(t, err == nil, sendErr == nil, "%v, %v", err, sendErr)
		outcomes[err == nil]++
	}
	_, err := io.Copy(&got, server)
	require.NoError(t, err)
	require.True(t, bytes.Equal(data, got.Bytes()))
	require.Len(t, outcomes, 2)
}

// The kernel closes the sockets of a process that dies, as this test does behind the back of a Conn.
func TestOnlyAnIntendedEndIsOrderly(t *testing.T) {
	move := func(c *Conn, outcome error) {
		_, other := pair[*net.TCPConn](t, "tcp", "127.0.0.1:0")
		tunnel := &Tunnel{Ends: [2]*Conn{c, New(other)}, Close: func() {}}
		for end := range tunnel.readers {
			tunnel.readers[end].started.Store(true)
		}
		require.Equal(t, outcome, tunnel.Move(func([2]*net.TCPConn, [2][]byte) error { return outcome }))
	}
	for name, c := range map[string]struct {
		before func(*Conn)
		want   error
	}{
		"the process dies":                     {func(*Conn) {}, syscall.ECONNRESET},
		"it closes the connection":             {(*Conn).Close, io.EOF},
		"it dies after a move that has failed": {func(c *Conn) { move(c, errors.ErrUnsupported) }, syscall.ECONNRESET},
		"a former release takes it and closes": {func(c *Conn) { move(c, nil) }, io.EOF},
		"this release takes it and dies": {func(c *Conn) {
			move(c, nil)
			New(c.tcp)
			c.Close()
		}, syscall.ECONNRESET},
	} {
		for _, address := range []string{"127.0.0.1:0", "[::1]:0"} {
			peer, own := pair[*net.TCPConn](t, "tcp", address)
			c.before(New(own))
			_ = own.Close()

			_, err := peer.Read(make([]byte, 1))
			require.ErrorIs(t, err, c.want, name)
		}
	}
}
