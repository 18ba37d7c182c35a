package dns

import (
	"context"
	"io"
	"net"
	"net/netip"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/proxy/guard"
	"github.com/weirnet/weir/proxy/socket"
)

func pair(t *testing.T) (ours, proxys *net.TCPConn) {
	l := must(net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)}))
	ours = must(net.DialTCP("tcp", nil, l.Addr().(*net.TCPAddr)))
	proxys = must(l.AcceptTCP())
	require.NoError(t, l.Close())
	require.NoError(t, ours.SetDeadline(time.Now().Add(time.Minute)))
	t.Cleanup(func() { _ = ours.Close() })
	return ours, proxys
}

// startDialled serves a client whose server has accepted already. Later dials are refused.
func startDialled(t *testing.T) (client, server *net.TCPConn) {
	r := newRig(t, "udp")
	r.config.Dial = func(context.Context, string, netip.AddrPort, netip.AddrPort) (net.Conn, error) {
		return nil, syscall.ECONNREFUSED
	}
	client, in := pair(t)
	server, out := pair(t)
	go r.ServeTCP(socket.Quick(in), out, r.config.Guard.Flow(guard.Tuple{}))
	return client, server
}

func requireEnd(t *testing.T, c net.Conn, want error) {
	t.Helper()
	_, err := c.Read(make([]byte, 1))
	require.ErrorIs(t, err, want)
}

func TestAnUnusedConnectionEndsWithEitherEnd(t *testing.T) {
	client, server := startDialled(t)
	require.NoError(t, client.Close())
	requireEnd(t, server, io.EOF)

	client, server = startDialled(t)
	require.NoError(t, server.Close())
	requireEnd(t, client, io.EOF)
}

func TestADenialEndsTheUnusedConnectionAndADeadServerResetsTheClient(t *testing.T) {
	client, server := startDialled(t)
	writeMessage(client, question(1, "evil.com."))
	must(readMessage(client))
	requireEnd(t, server, io.EOF)

	writeMessage(client, question(2, "a.test."))
	requireEnd(t, client, syscall.ECONNRESET)
}

func TestAResetDuringAQueryPassesAsSuch(t *testing.T) {
	for from := range 2 {
		client, server := startDialled(t)
		writeMessage(client, question(1, "a.test."))
		require.Equal(t, question(1, "a.test."), must(readMessage(server)))

		ends := []*net.TCPConn{client, server}
		socket.Quick(ends[from]).Reset()
		requireEnd(t, ends[1-from], syscall.ECONNRESET)
	}
}
