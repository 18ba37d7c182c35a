package twin

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/weirnet/weir/cli/lab"
)

const (
	serverPort  = 8080
	closedPort  = 8081
	guardedPort = 8082 // see denyEgress
	headerSize  = 64
)

// ending is the way in which a TCP connection ends after a request.
type ending string

const (
	staysOpen   ending = "open"
	clientClose ending = "client-close"
	halfClose   ending = "half-close" // the client closes its side before the answer
	clientReset ending = "client-reset"
	serverClose ending = "server-close"
	serverReset ending = "server-reset"
)

// request is a header and a body. The answer has the server's name and the client's address in its header, and the same body.
type request struct {
	size  int           // of the body
	delay time.Duration // of the answer
	then  ending
}

func header(words ...any) []byte { return fmt.Appendf(nil, "%-*s", headerSize, fmt.Sprintln(words...)) }

func parseRequest(text []byte) (r request, err error) {
	_, err = fmt.Sscan(string(text[:headerSize]), &r.size, &r.delay, &r.then)
	return r, err
}

// accept handles each connection to an address until the test ends. No keepalive hides a forgotten flow.
func accept(t *testing.T, ns lab.Netns, address string, handle func(*net.TCPConn)) {
	acceptUntil(t.Context(), t, ns, address, handle)
}

// acceptUntil closes the connections when ctx ends.
func acceptUntil(ctx context.Context, t *testing.T, ns lab.Netns, address string, handle func(*net.TCPConn)) *net.TCPListener {
	config := net.ListenConfig{KeepAlive: -1}
	config.SetMultipathTCP(false)
	var listener net.Listener
	require.NoError(t, ns.Do(func() (err error) {
		listener, err = config.Listen(ctx, "tcp", address)
		return err
	}))
	t.Cleanup(func() { _ = listener.Close() })
	go func() {
		for c, err := listener.Accept(); err == nil; c, err = listener.Accept() {
			go func() {
				defer context.AfterFunc(ctx, func() { _ = c.Close() })()
				handle(c.(*net.TCPConn))
				_ = c.Close()
			}()
		}
	}()
	return listener.(*net.TCPListener)
}

// serve answers requests by TCP and UDP until the test ends.
func serve(t *testing.T, ns lab.Netns, h host) {
	for _, a := range h.addrs {
		for _, port := range []uint16{serverPort, guardedPort} {
			address := netip.AddrPortFrom(a, port).String()
			go answerDatagrams(listenUDP(t, ns, address), h.name, "")
			accept(t, ns, address, func(c *net.TCPConn) { answerStream(c, h.name, "") })
		}
	}
}

func listenUDP(t *testing.T, ns lab.Netns, address string) *net.UDPConn {
	config := net.ListenConfig{Control: socketOption(unix.SOL_SOCKET, unix.SO_RCVBUFFORCE, 32<<20)}
	var udp net.PacketConn
	await(t, "the address "+address, func() error { // it may be tentative for a moment
		return ns.Do(func() (err error) {
			udp, err = config.ListenPacket(t.Context(), "udp", address)
			return err
		})
	})
	t.Cleanup(func() { _ = udp.Close() })
	return udp.(*net.UDPConn)
}

func answerStream(c *net.TCPConn, name string, under rule) {
	ofRequest, _ := under.envelopes(tcp, 0)
	for text := make([]byte, headerSize); skip(c, ofRequest) == nil; {
		if _, err := io.ReadFull(c, text); err != nil {
			return
		}
		r, err := parseRequest(text)
		if err != nil {
			return
		}
		body := make([]byte, r.size)
		if _, err := io.ReadFull(c, body); err != nil || r.then == serverReset {
			_ = c.SetLinger(0)
			return
		}
		if r.then == halfClose {
			_, _ = io.Copy(io.Discard, c)
		}
		time.Sleep(r.delay)
		_, ofAnswer := under.envelopes(tcp, r.size)
		if _, err := c.Write(slices.Concat(ofAnswer, header(name, c.RemoteAddr()), body)); err != nil || r.then == serverClose {
			return
		}
	}
}

func answerDatagrams(c *net.UDPConn, name string, under rule) {
	ofRequest, ofAnswer := under.envelopes(connectedUDP, 0)
	datagram := make([]byte, 1<<16)
	text := datagram[len(ofRequest):]
	for n, from, err := c.ReadFromUDPAddrPort(datagram); err == nil; n, from, err = c.ReadFromUDPAddrPort(datagram) {
		n -= len(ofRequest)
		if r, err := parseRequest(text); err == nil && n >= headerSize {
			answer := slices.Concat(ofAnswer, header(name, from), text[headerSize:n])
			time.AfterFunc(r.delay, func() { _, _ = c.WriteToUDPAddrPort(answer, from) })
		}
	}
}
