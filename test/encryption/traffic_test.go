package encryption

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/netip"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/miekg/dns"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/weirnet/weir/cli/lab"
	"github.com/weirnet/weir/pkg/testutils/testmode"
	"github.com/weirnet/weir/pkg/util/wait"
	"github.com/weirnet/weir/test/box"
)

// secret is in every message, followed by the name of its way.
const secret = "topsecret-"

const patience = time.Minute

var (
	secrets     = regexp.MustCompile(secret + `([a-z0-9-]+)`)
	podPrefixes = []netip.Prefix{netip.MustParsePrefix("10.77.0.0/16"), netip.MustParsePrefix("fd00:77::/32")}
)

// wire is what the switch has seen between the nodes.
type wire struct {
	plain                map[string]bool // the names of ways, and other signs of plaintext
	encrypted, fragments int
	largest              int
}

// tap captures until the result is called. The packets of the outside host are nobody's secret.
func (s *site) tap(t *testing.T) func() wire {
	w := wire{plain: map[string]bool{}}
	stop := box.Capture(t, s.Node(), func(p box.Packet) {
		if slices.Contains(outside.Addresses, p.Source) || slices.Contains(outside.Addresses, p.Destination) {
			return
		}
		if found := secrets.FindSubmatch(p.Data); found != nil {
			w.plain[string(found[1])] = true
		}
		switch {
		case p.Fragment:
			w.fragments++
		case p.UDPPort == firstWireGuardPort || p.UDPPort == firstWireGuardPort+1:
			w.encrypted, w.largest = w.encrypted+1, max(w.largest, len(p.Data))
		case p.UDPPort == tunnelPort:
			w.plain["a packet of the tunnel"] = true
		case slices.ContainsFunc(podPrefixes, func(pods netip.Prefix) bool { return pods.Contains(p.Source) || pods.Contains(p.Destination) }):
			w.plain[fmt.Sprintf("a packet from %s to %s", p.Source, p.Destination)] = true
		}
	})
	return func() wire { stop(); return w }
}

// secretly runs a step, during which the wire must carry encrypted packets and no others.
func (s *site) secretly(step func(*testing.T)) func(*testing.T) {
	return func(t *testing.T) {
		seen := s.tap(t)
		step(t)
		w := seen()
		assert.Empty(t, slices.Sorted(maps.Keys(w.plain)), "plaintext")
		assert.Positive(t, w.encrypted)
	}
}

// way is a kind of exchange between two nodes.
type way struct {
	name    string
	from    lab.Netns
	network string
	to      netip.AddrPort
}

// ways has each kind in both families, and n1 both as the client and as the server.
func (s *site) ways() (all []way) {
	for i, family := range []string{"4", "6"} {
		add := func(name string, from lab.Netns, to netip.Addr, port uint16, networks ...string) {
			for _, network := range networks {
				all = append(all, way{name + "-" + network + family, from, network, netip.AddrPortFrom(to, port)})
			}
		}
		add("direct", s.a.Netns, s.b.Addresses[i], echoPort, "tcp", "udp")
		add("third", s.a.Netns, s.c.Addresses[i], echoPort, "tcp", "udp")
		add("back", s.b.Netns, s.a.Addresses[i], echoPort, "tcp", "udp")
		add("service", s.a.Netns, service[i], echoPort, "tcp", "udp")
		add("nodeport", s.Record.Hosts[0].Netns, s.specs[0].Uplink[i], nodePort, "tcp", "udp")
		add("to-node", s.a.Netns, s.specs[1].Uplink[i], echoPort, "tcp", "udp")
		add("from-node", s.n2.Node(), s.a.Addresses[i], echoPort, "tcp", "udp")
		add("from-own-node", s.n1.Node(), s.b.Addresses[i], echoPort, "udp")
		add("http", s.a.Netns, s.b.Addresses[i], httpPort, "tcp")
		add("dns", s.a.Netns, s.b.Addresses[i], dnsPort, "udp")
	}
	return all
}

func (w way) message() []byte {
	text := secret + w.name
	switch w.to.Port() {
	case httpPort:
		return fmt.Appendf(nil, "GET /%s HTTP/1.1\r\nHost: b\r\n\r\n", text)
	case dnsPort:
		query, _ := new(dns.Msg).SetQuestion(text+".test.", dns.TypeA).Pack()
		return query
	}
	return []byte(text + "\n")
}

func (w way) dial(ctx context.Context) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	return w.from.Dial(ctx, w.network, w.to.String())
}

// try expects the server itself to repeat the secret.
func (w way) try(ctx context.Context) error {
	c, err := w.dial(ctx)
	if err != nil {
		return fmt.Errorf("%s: %w", w.name, err)
	}
	defer func() { _ = c.Close() }()
	var answer []byte
	err = c.SetDeadline(time.Now().Add(time.Second))
	if err == nil {
		_, err = c.Write(w.message())
	}
	for buffer := make([]byte, 4096); err == nil && !bytes.Contains(answer, []byte(secret+w.name)); {
		var n int
		n, err = c.Read(buffer)
		answer = append(answer, buffer[:n]...)
	}
	var reply dns.Msg
	if err == nil && w.to.Port() == dnsPort && (reply.Unpack(answer) != nil || reply.Rcode != dns.RcodeNameError) {
		err = errors.New("the proxy has answered")
	}
	if err != nil {
		return fmt.Errorf("%s: %w", w.name, err)
	}
	return nil
}

func (s *site) allWaysWork(t *testing.T) {
	t.Helper()
	for _, w := range s.ways() {
		box.Await(t, func() error { return w.try(t.Context()) })
	}
}

// chatter sends the secret on all ways, whatever happens, until stop. Its connections are open
// before it returns, because a SYN would have no secret. rounds waits for that many more messages on each.
func (s *site) chatter(t *testing.T) (rounds func(int64), stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	var conns []net.Conn
	var running sync.WaitGroup
	var done atomic.Int64
	ways := s.ways()
	for _, w := range ways {
		var c net.Conn
		box.Await(t, func() (err error) { c, err = w.dial(ctx); return err })
		conns = append(conns, c)
	}
	running.Go(func() {
		for ; wait.Sleep(ctx, 50*time.Millisecond); done.Add(1) {
			for i, c := range conns {
				_, _ = c.Write(ways[i].message())
			}
		}
	})
	stop = sync.OnceFunc(func() {
		cancel()
		running.Wait()
		for _, c := range conns {
			if tcp, ok := c.(*net.TCPConn); ok {
				_ = tcp.SetLinger(0) // nothing is sent again during a later step
			}
			_ = c.Close()
		}
	})
	t.Cleanup(stop)
	return func(n int64) {
		for end := done.Load() + n + 1; done.Load() < end; {
			time.Sleep(10 * time.Millisecond)
		}
	}, stop
}

// lossless runs a step under traffic between all pods. No datagram may be lost, and no connection may end.
func (s *site) lossless(step func(*testing.T)) func(*testing.T) {
	return func(t *testing.T) {
		defer s.deepenQueues(t)()
		ctx, cancel := context.WithCancel(t.Context())
		var streams sync.WaitGroup
		var datagrams atomic.Int64
		defer func() {
			cancel()
			streams.Wait()
			t.Logf("%d datagrams were sent and echoed", datagrams.Load())
		}()
		pods := []*lab.AttachedPod{s.a, s.b, s.c}
		for i, from := range pods {
			for _, to := range pods[(i+1)%len(pods)].Addresses {
				tcp, udp := dialBoth(t, from.Netns, pods[(i+1)%len(pods)].Netns, to)
				streams.Go(func() { assert.NoError(t, echoStream(ctx, tcp), "TCP from %s to %s", from.Name, to) })
				streams.Go(func() {
					sent, lost := countDatagrams(ctx, udp)
					assert.Empty(t, lost, "of %d datagrams from %s to %s, those of these times got no echo", sent, from.Name, to)
					assert.Positive(t, sent)
					datagrams.Add(int64(sent - len(lost)))
				})
			}
		}
		step(t)
	}
}

// dialBoth has an echo server of its own for UDP, whose buffer outlasts a pause of the test.
func dialBoth(t *testing.T, from, server lab.Netns, to netip.Addr) (tcp, udp net.Conn) {
	var echo *net.UDPConn
	at := netip.AddrPortFrom(to, echoPort+1)
	require.NoError(t, server.Do(func() (err error) { echo, err = net.ListenUDP("udp", net.UDPAddrFromAddrPort(at)); return err }))
	udp, err := from.Dial(t.Context(), "udp", at.String())
	require.NoError(t, err)
	tcp, err = from.Dial(t.Context(), "tcp", netip.AddrPortFrom(to, echoPort).String())
	require.NoError(t, err)
	t.Cleanup(func() { assert.NoError(t, errors.Join(echo.Close(), udp.Close(), tcp.Close())) })
	for _, c := range []*net.UDPConn{echo, udp.(*net.UDPConn)} {
		raw, err := c.SyscallConn()
		require.NoError(t, err)
		require.NoError(t, raw.Control(func(fd uintptr) {
			assert.NoError(t, unix.SetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_RCVBUFFORCE, 16<<20))
		}))
	}
	go func() {
		for buffer := make([]byte, 4096); ; {
			n, client, err := echo.ReadFromUDPAddrPort(buffer)
			if err != nil {
				return
			}
			_, _ = echo.WriteToUDPAddrPort(buffer[:n], client)
		}
	}()
	return tcp, udp
}

func gap() time.Duration {
	if testmode.Long() {
		return time.Millisecond
	}
	return 10 * time.Millisecond
}

// countDatagrams sends small ones, and every fourth so large that it fits only the tunnel without encryption.
// Each begins with its time, so the lost ones can be found in the agents' logs.
func countDatagrams(ctx context.Context, c net.Conn) (sent int, lost []string) {
	const clock = "15:04:05.000000"
	var mu sync.Mutex
	awaited := map[string]bool{}
	go func() {
		for buffer := make([]byte, 4096); ; {
			if _, err := c.Read(buffer); err == nil {
				mu.Lock()
				delete(awaited, string(buffer[:len(clock)]))
				mu.Unlock()
			} else if errors.Is(err, net.ErrClosed) {
				return
			}
		}
	}()

	text := strings.Repeat(secret+"stream ", 100)
	for running := true; running; sent++ {
		now := time.Now().UTC().Format(clock)
		mu.Lock()
		awaited[now] = true
		mu.Unlock()
		_, _ = io.WriteString(c, (now + text)[:[]int{1380, 40, 40, 40}[sent%4]])
		running = wait.Sleep(ctx, gap())
	}

	box.Soon(5*time.Second, 10*time.Millisecond, func() bool {
		mu.Lock()
		defer mu.Unlock()
		lost = slices.Sorted(maps.Keys(awaited))
		return len(lost) == 0
	})
	return sent, lost
}

func echoStream(ctx context.Context, c net.Conn) error {
	message := []byte(strings.Repeat(secret+"stream ", 200))
	for wait.Sleep(ctx, 5*gap()) {
		if err := c.SetDeadline(time.Now().Add(patience)); err != nil {
			return err
		}
		if _, err := c.Write(message); err != nil {
			return err
		}
		if _, err := io.ReadFull(c, make([]byte, len(message))); err != nil {
			return err
		}
	}
	return nil
}
