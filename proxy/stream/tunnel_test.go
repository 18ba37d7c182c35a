package stream

import (
	"io"
	"net"
	"runtime"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

const patience = time.Minute

// tunnel has the outer ends of two relayed connections.
type tunnel struct {
	a, b  *net.TCPConn
	inner [2]*Conn
	ended chan struct{}
}

func newTunnel(t *testing.T) *tunnel {
	l, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	require.NoError(t, err)
	u := &tunnel{ended: make(chan struct{})}
	for i, end := range []**net.TCPConn{&u.a, &u.b} {
		*end, err = net.DialTCP("tcp", nil, l.Addr().(*net.TCPAddr))
		require.NoError(t, err)
		require.NoError(t, (*end).SetDeadline(time.Now().Add(patience)))
		accepted, err := l.AcceptTCP()
		require.NoError(t, err)
		u.inner[i] = New(accepted)
	}
	require.NoError(t, l.Close())
	end := sync.OnceFunc(func() { u.inner[0].Close(); u.inner[1].Close(); close(u.ended) })
	relay := &Tunnel{Ends: u.inner, Close: end}
	go relay.Run(Client)
	go relay.Run(Server)
	t.Cleanup(func() { _, _ = u.a.Close(), u.b.Close(); <-u.ended })
	return u
}

func awaitParked(t *testing.T, n int) {
	require.Eventually(t, func() bool {
		shared.mu.Lock()
		defer shared.mu.Unlock()
		return len(shared.parked) == n
	}, patience, time.Millisecond)
}

func TestIdleConnectionsHoldNoBufferAndNoGoroutineAndGoOn(t *testing.T) {
	var all []*tunnel
	for range 50 {
		u := newTunnel(t)
		_, err := io.WriteString(u.a, "a")
		require.NoError(t, err)
		_, err = u.b.Read(make([]byte, 1))
		require.NoError(t, err)
		all = append(all, u)
	}
	awaitParked(t, 100)
	require.Less(t, runtime.NumGoroutine(), 25)
	for _, u := range all {
		shared.mu.Lock()
		buffer := u.inner[0].borrowed
		shared.mu.Unlock()
		require.Nil(t, buffer)
		for _, way := range [][2]*net.TCPConn{{u.a, u.b}, {u.b, u.a}} {
			go func() { _, _ = way[0].Write(make([]byte, 100_000)); _ = way[0].CloseWrite() }()
			n, err := io.Copy(io.Discard, way[1])
			require.NoError(t, err)
			require.EqualValues(t, 100_000, n)
		}
		<-u.ended
	}
}

func TestClosingAParkedConnectionResetsTheTunnel(t *testing.T) {
	u := newTunnel(t)
	awaitParked(t, 2)
	u.inner[0].Close()
	_, err := u.b.Read(make([]byte, 1))
	require.ErrorIs(t, err, syscall.ECONNRESET)
}

func TestATunnelEndsWhenAPeerVanishesAfterItsHalfClose(t *testing.T) {
	u := newTunnel(t)
	require.NoError(t, u.a.CloseWrite())
	_, err := u.b.Read(make([]byte, 1))
	require.ErrorIs(t, err, io.EOF)
	New(u.a).Reset()
	<-u.ended
}
