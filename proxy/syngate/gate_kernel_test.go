//go:build linux

package syngate

import (
	"context"
	"errors"
	"io"
	"net"
	"net/netip"
	"os"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/weirnet/weir/pkg/proxy/wire"
	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/pkg/testutils/leaks"
	"github.com/weirnet/weir/proxy/guard"
	"github.com/weirnet/weir/proxy/socket"
)

func TestMain(m *testing.M) { os.Exit(leaks.Check(m)) }

// rig is a gate on the loopback device with room for one SYN. The test decides how each dial ends.
type rig struct {
	Gate
	t        *testing.T
	listener *net.TCPListener
	results  chan any // a connection or an error
	dialled  atomic.Int32
	counts   *guard.Guard
}

func newRig(t *testing.T, address string) *rig {
	r := &rig{t: t, results: make(chan any, 1), counts: guard.New(nil)}
	r.Count = r.counts.Count
	r.listener = r.listen(address)
	r.Held, r.Connections = guard.NewQuota(4), guard.NewQuota(100)
	r.MayDial = func(to guard.Tuple) bool { return to.Server.String() == r.listener.Addr().String() }
	r.Dial = func(ctx context.Context, _ string, _, _ netip.AddrPort) (net.Conn, error) {
		r.dialled.Add(1)
		select {
		case result := <-r.results:
			conn, _ := result.(net.Conn)
			err, _ := result.(error)
			return conn, err
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
	return r
}

func (r *rig) listen(address string) *net.TCPListener {
	var config net.ListenConfig
	config.SetMultipathTCP(false)
	l, err := config.Listen(r.t.Context(), "tcp", address)
	require.NoError(r.t, err)
	r.t.Cleanup(func() { _ = l.Close() })
	require.NoError(r.t, l.(*net.TCPListener).SetDeadline(time.Now().Add(time.Minute)))
	return l.(*net.TCPListener)
}

// connect sends "hello" by Fast Open, and does not wait for the handshake.
func (r *rig) connect(to *net.TCPListener) net.Conn {
	d := net.Dialer{Control: func(_, _ string, raw syscall.RawConn) error {
		return raw.Control(func(fd uintptr) {
			require.NoError(r.t, errors.Join(unix.SetsockoptInt(int(fd), unix.SOL_TCP, unix.TCP_FASTOPEN_CONNECT, 1),
				unix.SetsockoptInt(int(fd), unix.SOL_TCP, unix.TCP_FASTOPEN_NO_COOKIE, 1)))
		})
	}}
	c, err := d.Dial("tcp", to.Addr().String())
	require.NoError(r.t, err)
	r.t.Cleanup(func() { _ = c.Close() })
	_, err = io.WriteString(c, "hello")
	require.NoError(r.t, errors.Join(err, c.SetDeadline(time.Now().Add(time.Minute))))
	return c
}

func (r *rig) accept(l *net.TCPListener, client net.Conn) (net.Conn, guard.Tuple) {
	c, err := l.Accept()
	require.NoError(r.t, err)
	r.t.Cleanup(func() { _ = c.Close() })
	require.Equal(r.t, client.LocalAddr().String(), c.RemoteAddr().String())
	text, _ := io.ReadAll(io.LimitReader(c, 5))
	require.Equal(r.t, "hello", string(text))
	return c, guard.Tuple{Client: netip.MustParseAddrPort(c.RemoteAddr().String()), Server: netip.MustParseAddrPort(c.LocalAddr().String())}
}

func (r *rig) awaitDials(n int32) {
	require.Eventually(r.t, func() bool { return r.dialled.Load() >= n }, time.Minute, time.Millisecond)
}

func (r *rig) heldSYN() (syn segment) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, h := range r.pending {
		syn = h.syn
	}
	return syn
}

func TestAHandshakeEndsAsThatOfTheServer(t *testing.T) {
	env := testutils.Kernel(t)
	for _, address := range []string{"127.0.0.1:0", "[::1]:0"} {
		env.Do(t, func() { newRig(t, address).play(address) })
	}
}

func (r *rig) play(address string) {
	t, origin := r.t, r.listen(address)
	toServer := r.connect(origin)
	server, _ := r.accept(origin, toServer)
	require.NoError(t, r.Attach(r.listener))

	refused := r.connect(r.listener)
	r.results <- unix.ECONNREFUSED
	_, err := refused.Read(make([]byte, 1))
	require.ErrorIs(t, err, unix.ECONNREFUSED)

	slow := r.connect(r.listener)
	r.results <- os.ErrDeadlineExceeded
	r.awaitDials(3) // the client has got no answer, and has repeated its SYN
	r.results <- toServer
	_, tuple := r.accept(r.listener, slow)
	require.Same(t, toServer, r.Take(tuple))

	require.True(t, r.Held.Take(tuple))
	_, beyondQuota := r.accept(r.listener, r.connect(r.listener))
	require.Nil(t, r.Take(beyondQuota))
	require.NotZero(t, r.counts.Problems()[wire.LimitHandshakes])
	r.Held.Release(tuple)

	r.results <- toServer
	r.accept(r.listener, r.connect(r.listener))
	_, err = server.Read(make([]byte, 1))
	require.ErrorIs(t, err, io.EOF, "nobody has claimed the connection")

	held := r.connect(r.listener)
	r.awaitDials(5)
	require.NoError(t, r.Detach())
	r.accept(r.listener, held)
	r.accept(r.listener, r.connect(r.listener))
	require.Zero(t, r.Held.Used()+r.Connections.Used())
}

// eachFamily runs a test with an attached gate, and a connection that it may give to a dial.
func eachFamily(t *testing.T, test func(r *rig, toServer, server net.Conn)) {
	env := testutils.Kernel(t)
	for _, address := range []string{"127.0.0.1:0", "[::1]:0"} {
		env.Do(t, func() {
			r := newRig(t, address)
			origin := r.listen(address)
			toServer := r.connect(origin)
			server, _ := r.accept(origin, toServer)
			require.NoError(t, r.Attach(r.listener))
			defer func() { require.NoError(t, r.Detach()) }()

			test(r, toServer, server)
		})
	}
}

func TestTheServerIsResetIfItsClientHasGivenUp(t *testing.T) {
	eachFamily(t, func(r *rig, toServer, server net.Conn) {
		client := r.connect(r.listener)
		r.awaitDials(1)
		require.NoError(t, client.Close())

		r.results <- toServer
		_, err := server.Read(make([]byte, 1))
		require.ErrorIs(t, err, unix.ECONNRESET) // after a mere wait, it would be closed
	})
}

func TestAResetAfterDataLeavesTheServerToItsConnection(t *testing.T) {
	eachFamily(t, func(r *rig, toServer, _ net.Conn) {
		r.results <- toServer
		client := r.connect(r.listener)
		_, tuple := r.accept(r.listener, client)
		socket.Quick(client).Reset()

		r.accept(r.listener, r.connect(r.listener)) // beyond the quota; so the gate has read the reset
		require.Same(t, toServer, r.Take(tuple))
	})
}

func TestARepeatedSYNThatIsReadLateGetsNoDial(t *testing.T) {
	eachFamily(t, func(r *rig, toServer, _ net.Conn) {
		client := r.connect(r.listener)
		r.awaitDials(1)
		time.Sleep(firstRepeat * 2 / 3)
		syn := r.heldSYN()

		r.results <- toServer
		_, tuple := r.accept(r.listener, client)
		require.Same(t, toServer, r.Take(tuple))
		require.False(t, r.hold(r.sockets[r.listener], syn))
	})
}

func TestADialEndsWhenItsClientStopsRepeating(t *testing.T) {
	eachFamily(t, func(r *rig, _, _ net.Conn) {
		client := r.connect(r.listener)
		r.awaitDials(1)
		require.NoError(t, client.Close())
		require.Eventually(t, func() bool { return r.Held.Used()+r.Connections.Used() == 0 }, time.Minute, time.Millisecond)
	})
}

func TestASlowServerIsReachedAfterAMissedRepetition(t *testing.T) {
	eachFamily(t, func(r *rig, toServer, _ net.Conn) {
		client := r.connect(r.listener)
		r.awaitDials(1)
		syn := r.heldSYN()
		require.NoError(t, client.Close()) // from here on, the test repeats the SYN
		require.Eventually(t, func() bool { return r.Held.Used() == 0 }, time.Minute, time.Millisecond)

		// A client that has waited for so long pauses for longer than the gate's first patience.
		time.Sleep(2 * patience)
		require.True(t, r.hold(r.sockets[r.listener], syn))
		time.Sleep(patience + firstRepeat/2)

		r.results <- toServer
		require.Eventually(t, func() bool { return len(r.results) == 0 }, time.Minute, time.Millisecond, "the dial has ended too early")
	})
}

func TestAnUnansweredDialMakesRoomAtTheLimit(t *testing.T) {
	eachFamily(t, func(r *rig, _, _ net.Conn) {
		r.connect(r.listener)
		r.awaitDials(1)
		time.Sleep(firstRepeat + firstRepeat/4) // and the next repetition is not due

		r.connect(r.listener)
		r.awaitDials(2)
		require.Empty(t, r.counts.Problems())
	})
}

func FuzzParseSegment(f *testing.F) {
	f.Add([]byte{0: 0x45, 32: 6 << 4, flagSYN, 50: 0}, true)
	f.Add([]byte{12: 5 << 4, flagSYN, 19: 0}, false)
	f.Fuzz(func(t *testing.T, data []byte, ipv4 bool) {
		from := netip.IPv6Loopback()
		if ipv4 {
			from = netip.IPv4Unspecified()
		}
		if s, ok := parseSegment(data, from, netip.IPv6Loopback()); ok {
			require.Len(t, s.header, max(minHeader, int(s.header[12]>>4)*4))
			require.Equal(t, ipv4, s.Server.Addr().Is4())
		}
	})
}
