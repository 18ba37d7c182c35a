package http

import (
	"bufio"
	"context"
	"io"
	"net"
	"net/http"
	"net/netip"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/net/http2"
	"golang.org/x/sys/unix"

	"github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/proxy/socket"
)

func newPeer(t *testing.T, c net.Conn) peer {
	t.Cleanup(func() { _ = c.Close() })
	require.NoError(t, c.SetDeadline(time.Now().Add(patience)))
	return peer{c.(*net.TCPConn), t, bufio.NewReader(c)}
}

func acceptPeer(t *testing.T, l net.Listener) peer {
	c, err := l.Accept()
	require.NoError(t, err)
	return newPeer(t, c)
}

func (p peer) reset() {
	require.NoError(p.t, p.SetLinger(0))
	require.NoError(p.t, p.Close())
}

// vanish ignores all further segments, like a node that has lost its power.
func (p peer) vanish() {
	dropAll := unix.SockFprog{Len: 1, Filter: &unix.SockFilter{Code: unix.BPF_RET}}
	require.NoError(p.t, socket.WithFD(p.TCPConn, func(fd int) error {
		return unix.SetsockoptSockFprog(fd, unix.SOL_SOCKET, unix.SO_ATTACH_FILTER, &dropAll)
	}))
}

// fill writes until nobody takes more.
func (p peer) fill() {
	for {
		require.NoError(p.t, p.SetWriteDeadline(time.Now().Add(200*time.Millisecond)))
		if _, err := p.Write(make([]byte, 1<<20)); err != nil {
			require.ErrorIs(p.t, err, os.ErrDeadlineExceeded)
			return
		}
	}
}

func TestARefusalClosesTheUnusedConnectionToTheServer(t *testing.T) {
	for name, c := range map[string]struct {
		request string
		status  int
	}{
		"denied":        {"$BAD", 403},
		"denied upload": {"POST /private$HContent-Length: 999999~~", 403},
		"malformed":     {"GET /public/a$HContent-Length: x~~", 400},
	} {
		t.Run(name, func(t *testing.T) {
			l := listen(t)
			r := newRig(t, l.Addr().String())
			r.early.Store(true)
			client := newPeer(t, r.send(expand(c.request)))
			client.awaitStatus(c.status)

			go func() { // keeps its own connection open
				for err := error(nil); err == nil; time.Sleep(10 * time.Millisecond) {
					_, err = io.WriteString(client, "\r\n")
				}
			}()
			acceptPeer(t, l).awaitClose()
		})
	}
}

func TestAnAllowedRequestAfterADenialGetsANewConnectionThatLasts(t *testing.T) {
	l := listen(t)
	r := newRig(t, l.Addr().String())
	r.early.Store(true)
	client := newPeer(t, r.send(""))
	unused := acceptPeer(t, l)
	time.Sleep(2 * watchDelay)

	client.say("$BADGET /public/a$H~$BADGET /public/b$H~")
	unused.awaitClose()
	acceptPeer(t, l).awaitRequest().say(emptyAnswer).awaitRequest().say(emptyAnswer)
	for range 2 {
		client.awaitStatus(403).awaitBytes("Access denied\n").awaitStatus(200)
	}
}

func TestADenialInHTTP2ClosesTheUnusedConnectionAndTheNextOneCatchesUp(t *testing.T) {
	l := listen(t)
	r := newRig(t, l.Addr().String())
	r.early.Store(true)
	client := newRawEnd(t, r.send(http2.ClientPreface))
	client.ok(client.WriteSettings(http2.Setting{ID: 4, Val: 50}))
	client.ok(client.WriteWindowUpdate(0, 1000))
	client.ok(client.WritePing(false, [8]byte{1}))
	client.head(1, true, deniedHead)

	first := acceptRaw(t, l)
	greet := func(server *rawEnd, window uint32) {
		server.expect("SETTINGS 0 2=0 6=1048576 4=50", "WINDOW_UPDATE 0 1000")
		server.ok(server.WriteSettings(http2.Setting{ID: 4, Val: 1 << 20}))
		server.ok(server.WriteWindowUpdate(0, window))
		server.ok(server.WriteSettingsAck())
	}
	greet(first, 1<<30)
	first.expect("PING 0", "PING 0")
	first.ok(first.WritePing(true, [8]byte{1}))
	first.ok(first.WritePing(true, farewell))
	_, err := first.ReadFrame()
	require.ErrorIs(t, err, io.EOF)

	client.ok(client.WritePing(false, [8]byte{2}))
	var frames []string
	for range 7 {
		frame, err := client.ReadFrame()
		client.ok(err)
		frames = append(frames, describeFrame(frame))
	}
	require.ElementsMatch(t, []string{"SETTINGS 0 6=1048576 4=1048576", "WINDOW_UPDATE 0 1073741824", "SETTINGS 0!",
		"HEADERS 1 " + denialHead, "DATA 1 14!", "PING 0!", "PING 0!"}, frames)

	// The new server gets one acknowledgement, and the client no credit twice.
	client.head(3, true, allowedHead)
	second := acceptRaw(t, l)
	greet(second, 1<<30+5)
	client.expect("SETTINGS 0 4=1048576", "WINDOW_UPDATE 0 5")
	client.ok(client.WriteSettingsAck())
	client.ok(client.WriteSettingsAck())
	require.Equal(t, []string{"SETTINGS 0!", "HEADERS 3 " + allowedHead + "!"}, second.framesUntilPing(client))
	require.Empty(t, client.framesUntilPing(second))

	second.ok(second.WriteSettings())
	client.expect("SETTINGS 0")
	client.ok(client.WriteSettingsAck())
	second.expect("SETTINGS 0!")
}

func TestALargeExchangeFollowsADenial(t *testing.T) {
	bothVersions(t, func(t *testing.T, http2 bool) {
		r := newRig(t, origin(t, echo))
		r.early.Store(true)
		c := connect(t, r.addr, http2)
		require.Equal(t, 403, c.status("/private", nil))
		body := strings.Repeat("x", 5<<20)
		require.Len(t, c.text(c.do("POST", "/public/a", nil, strings.NewReader(body))), len(body))
	})
}

func TestAClientsResetEndsTheDial(t *testing.T) {
	for _, request := range []string{expand("GET /public/a$H~"), inHTTP2(postFields + "/public/a")} {
		dialling := make(chan struct{})
		r := newRig(t, "127.0.0.1:1", func(c *Config) {
			c.Dial = func(ctx context.Context, _ string, _, _ netip.AddrPort) (net.Conn, error) {
				close(dialling)
				<-ctx.Done()
				return nil, ctx.Err()
			}
		})
		client := newPeer(t, r.send(request))
		<-dialling
		client.reset()
		r.awaitClosed()
	}
}

func TestAClientsResetReachesAServerThatKeepsItWaiting(t *testing.T) {
	for name, hold := range map[string]func(client peer, accept func() peer) (server peer){
		"a pipelined request": func(client peer, accept func() peer) peer {
			client.say("GET /a$H~GET /b$H~")
			return accept().awaitRequest()
		},
		"an upload": func(client peer, accept func() peer) peer {
			client.say("POST /a$HContent-Length: 9999999999~~").fill()
			return accept()
		},
		"a tunnel": func(client peer, accept func() peer) peer {
			client.say("CONNECT ok:443$H~")
			server := accept().awaitRequest().say("HTTP/1.1 200 OK~~")
			client.awaitBytes(expand("HTTP/1.1 200 OK~~")).fill()
			return server
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r, client, accept := playUnder(t, types.HTTPMatch{}, "")
			server := hold(client, accept)
			client.reset()
			r.awaitClosed()
			_, err := io.Copy(io.Discard, server.in)
			require.ErrorIs(t, err, syscall.ECONNRESET)
		})
	}
}

func TestAServerThatHalfClosesStillGetsTheUpload(t *testing.T) {
	for name, answer := range map[string]string{"after its answer": emptyAnswer, "without an answer": ""} {
		t.Run(name, func(t *testing.T) {
			client, accept := playBoth(t, "POST /public/a$HContent-Length: 4~~")
			server := accept().awaitRequest().say(answer)
			require.NoError(t, server.CloseWrite())

			client.awaitBytes(expand(answer)).awaitClose()
			client.say("body")
			server.awaitBytes("body").awaitClose()
		})
	}
}

func TestAServersHalfClosePassesInHTTP2(t *testing.T) {
	t.Parallel()
	r, client, server := rawPair(t)
	client.head(1, false, allowedHead)
	server.expect("HEADERS 1 " + allowedHead)
	server.ok(server.conn.CloseWrite())
	_, err := client.ReadFrame()
	require.ErrorIs(t, err, io.EOF)

	time.Sleep(lingerTimeout + 200*time.Millisecond)
	client.ok(client.WriteData(1, true, []byte("late")))
	client.ok(client.conn.CloseWrite())
	server.expect("DATA 1 4!")
	_, err = server.ReadFrame()
	require.ErrorIs(t, err, io.EOF)
	r.awaitClosed()
}

// A byte that reaches a closed socket resets it, and drops what it has not sent yet.
func TestAClientThatPausesGetsTheWholeLastAnswer(t *testing.T) {
	const size = 200_000
	bothVersions(t, func(t *testing.T, http2 bool) {
		var client, server *net.TCPConn
		var answer func()
		if http2 {
			_, rawClient, rawServer := usedPair(t)
			client, server = rawClient.conn, rawServer.conn
			answer = func() {
				for range size / 10_000 {
					rawServer.ok(rawServer.WriteData(1, false, make([]byte, 10_000)))
				}
			}
		} else {
			plainClient, accept := playBoth(t, "GET /public/a$H~")
			plainServer := accept().awaitRequest()
			client, server = plainClient.TCPConn, plainServer.TCPConn
			answer = func() { plainServer.say("HTTP/1.1 200 OK~~" + strings.Repeat("x", size)) }
		}
		require.NoError(t, client.SetReadBuffer(32<<10))
		answer()
		require.NoError(t, server.Close())

		time.Sleep(lingerTimeout + 500*time.Millisecond)
		_, err := io.WriteString(client, "\x00\x00\x00\x04\x01\x00\x00\x00\x00") // in HTTP/2, this acknowledges SETTINGS
		require.NoError(t, err)
		n, err := io.Copy(io.Discard, client)
		require.NoError(t, err)
		require.Greater(t, n, int64(size))
	})
}

// TCP gives up after 15 minutes, and a former proxy cannot end while it has a connection.
func TestAVanishedClientDoesNotKeepAConnectionThatItsServerHasClosed(t *testing.T) {
	for name, unacknowledged := range map[string]string{"only the end": "", "an answer": emptyAnswer} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r, client, accept := playUnder(t, public, "GET /public/a$H~")
			server := accept().awaitRequest()

			client.vanish()
			require.NoError(t, server.say(unacknowledged).Close())

			require.Eventually(t, func() bool { return r.open.Load() == 0 }, time.Minute, 10*time.Millisecond)
		})
	}
}

func echo(w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body)
	_, _ = w.Write(body)
}
