package l7

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/miekg/dns"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/cli/lab"
	"github.com/weirnet/weir/pkg/types"
	"github.com/weirnet/weir/proxy/socket"
)

// queriesFromOnePort sends 1,000 queries in bursts. A socket of the proxy that is connected to
// the client would catch the next query.
func (w *world) queriesFromOnePort(t *testing.T, burst int) {
	for f := range 2 {
		c := &dns.Conn{Conn: connect(t, w.client.Netns, "udp", at(w.near, f, 53))}
		for range 500 / burst {
			renew(c)
			waiting := map[string]bool{}
			for i := range burst {
				name := fmt.Sprintf("q%d.ok.test.", i)
				waiting[name] = true
				require.NoError(t, c.WriteMsg(new(dns.Msg).SetQuestion(name, dns.TypeTXT)))
			}
			for range burst {
				answer, err := c.ReadMsg()
				require.NoError(t, err)
				require.Len(t, answer.Answer, 1)
				delete(waiting, answer.Answer[0].Header().Name)
			}
			require.Empty(t, waiting)
		}
	}
}

// askFromPort lets the other end close first, so that the tuple stays in TIME_WAIT there.
func (w *world) askFromPort(t *testing.T, port int, word string) {
	t.Helper()
	var c net.Conn
	open := func() (err error) {
		c, err = (&net.Dialer{LocalAddr: &net.TCPAddr{Port: port}, Timeout: patience}).Dial("tcp", at(w.near, port%2, portBoth).String())
		return err
	}
	err := w.client.Netns.Do(open)
	for end := time.Now().Add(patience); errors.Is(err, syscall.EADDRINUSE) && time.Now().Before(end); err = w.client.Netns.Do(open) {
		time.Sleep(time.Millisecond) // the client's own former socket waits for its last ACK
	}
	require.NoError(t, err)
	defer c.Close()
	fmt.Fprintf(renew(c), "GET /%s/x HTTP/1.1\r\nHost: server\r\nConnection: close\r\n\r\n", word)
	answer, err := io.ReadAll(c)
	require.NoError(t, err)
	require.Contains(t, string(answer), "200 OK")
}

func (w *world) timeWait(t *testing.T) {
	for i := range rounds(100, 1000) {
		w.askFromPort(t, 2100+i%8, "ok")
	}
}

func (w *world) ephemeralPorts(t *testing.T) {
	var clients sync.WaitGroup
	for i := range 20 {
		clients.Go(func() {
			for range rounds(5, 50) {
				assert.NoError(t, http1.once(w.client.Netns, at(w.near, i%2, portBoth), "ok"))
			}
		})
	}
	clients.Wait()
}

// relaxedRule opens direct connections with the tuples of former proxied ones.
func (w *world) relaxedRule(t *testing.T) {
	for i := range rounds(65, 1300) {
		w.askFromPort(t, 3000+i, "ok")
	}
	w.apply(t, plainRules)
	for i := range rounds(45, 900) {
		w.askFromPort(t, 3000+i, "any")
	}
	w.apply(t, rules)
}

func (w *world) lateRule(t *testing.T) {
	w.apply(t, plainRules)
	idle, upload := w.keptAlive(t), connect(t, w.client.Netns, "tcp", at(w.near, 1, portBoth))
	require.NoError(t, idle(0, "any"))
	ended := make(chan error, 1)
	go func() {
		_, err := fmt.Fprintf(upload, "PUT /any HTTP/1.1\r\nHost: server\r\nContent-Length: %d\r\n\r\n", int64(1)<<50)
		for data := make([]byte, 1<<16); err == nil; {
			_, err = upload.Write(data)
		}
		ended <- err
	}()
	w.apply(t, rules)
	require.ErrorIs(t, <-ended, syscall.ECONNRESET)
	require.ErrorIs(t, idle(0, "secret"), syscall.ECONNRESET)
	require.ErrorIs(t, w.keptAlive(t)(0, "secret"), errForbidden)
}

// longWaits runs its cases side by side. Only the long form outlasts the timeouts of conntrack
// and those that other proxies have.
func (w *world) longWaits(t *testing.T) {
	silence := time.Duration(rounds(100, 130_000)) * time.Millisecond
	late := func(part string, ask func(net.Conn, string) (string, error)) func(*testing.T, net.Conn) {
		return func(t *testing.T, c net.Conn) {
			seen, err := ask(c, fmt.Sprintf("ok/x?%s=%s&", part, silence))
			require.NoError(t, err)
			require.Contains(t, seen, w.client.Addresses[0].String())
		}
	}
	var all sync.WaitGroup
	defer all.Wait()
	for name, run := range map[string]func(*testing.T, net.Conn){
		"trap 7 a WebSocket carries bytes both ways": func(t *testing.T, c net.Conn) {
			ws, err := openWebSocket(c, "ok")
			for i := 0; i < 60 && err == nil; i++ {
				time.Sleep(silence / 60)
				_, err = ping(ws)
			}
			require.NoError(t, err)
		},
		"trap 8 a late head in HTTP1":     late("head", askHTTP1),
		"trap 8 a late head in h2c":       late("head", askH2C),
		"trap 8 a silent stream in HTTP1": late("body", askHTTP1),
		"trap 8 a silent stream in h2c":   late("body", askH2C),
		"a slow answer follows the end of a server leg": func(t *testing.T, c net.Conn) {
			seen, err := askHTTP1(c, "ok/x?close&")
			require.NoError(t, err)
			until(t, "the server has closed", func() bool { return sh(t, w.near.Netns, "ss -Htn state established dst %s", seen) == "" })
			late("head", askHTTP1)(t, c)
		},
	} {
		c := connect(t, w.client.Netns, "tcp", at(w.near, 0, portBoth))
		c.SetDeadline(time.Now().Add(2*silence + patience))
		all.Go(func() { t.Run(name, func(t *testing.T) { run(t, c) }) })
	}
}

func (w *world) overlongPath(t *testing.T) {
	w.n1.Write("rules.yaml", strings.Replace(rules, "(ok|", "(secret|"+strings.Repeat("a", 6000)+"|", 1))
	require.EventuallyWithT(t, func(c *assert.CollectT) {
		sources, _ := w.n1.Agent.Sources(t.Context())
		assert.Regexp(c, `rules.yaml:11: .*the limit is 5000`, fmt.Sprint(sources))
	}, patience, 20*time.Millisecond)
	for _, port := range []uint16{portEgress, portIngress} {
		require.NoError(t, http1.once(w.client.Netns, at(w.near, 0, port), "ok"))
		require.ErrorIs(t, http1.once(w.client.Netns, at(w.near, 0, port), "secret"), errForbidden)
	}
	w.apply(t, rules)
}

// rogueProxy dials from the proxy's namespace as the proxy does, but to a denied port.
func (w *world) rogueProxy(t *testing.T) {
	events, err := lab.Follow(t.Context(), w.n1.Agent)
	require.NoError(t, err)
	defer events.Stop()
	for f, outside := range w.outside.Addresses {
		flow := lab.Flow{Proto: types.ProtoTCP, Src: at(w.client, f, 2200), Dst: netip.AddrPortFrom(outside, portHost)}
		ctx, cancel := context.WithCancel(t.Context())
		told := events.Denied(flow)
		go func() { <-told; cancel() }()
		require.ErrorIs(t, lab.Netns(filepath.Join(w.n1.Dir(), "run", "proxy.netns")).Do(func() error {
			_, err := socket.Dial(ctx, "tcp", flow.Src, flow.Dst, func() bool { return false })
			return err
		}), context.Canceled)
	}
}

// pipelined sends requests 20 at a time, and connects again whenever the proxy has died.
func (w *world) pipelined(t *testing.T) {
	const pair = "GET /ok/x HTTP/1.1\r\nHost: server\r\n\r\nGET /secret/x HTTP/1.1\r\nHost: server\r\n\r\n"
	var answered atomic.Int64
	stop := repeat(func(ctx context.Context) {
		c, err := dial(w.client.Netns, "tcp", at(w.near, 0, portBoth))
		if err != nil {
			return
		}
		defer c.Close()
		for in := bufio.NewReader(c); ctx.Err() == nil; time.Sleep(20 * time.Millisecond) {
			io.WriteString(renew(c), strings.Repeat(pair, 10))
			for i := range 20 {
				_, err := bodyOf(http.ReadResponse(in, nil))
				if err != nil && err != errForbidden {
					return
				}
				assert.Equal(t, []error{nil, errForbidden}[i%2], err)
				answered.Add(1)
			}
		}
	})
	defer stop()
	changes, each := rounds(2, 50), int64(100)
	for round := range changes {
		before := answered.Load()
		w.apply(t, strings.ReplaceAll(rules, "(ok|", fmt.Sprintf("(ok|%d|", round)))
		if round%10 == 0 {
			w.restartAgent(t)
			require.NoError(t, syscall.Kill(w.onlyProxy(t), syscall.SIGKILL))
		}
		until(t, "requests are answered", func() bool { return answered.Load() >= before+each })
	}
	t.Logf("%d answers during %d changes; agent and proxy were killed at every tenth", answered.Load(), changes)
	w.apply(t, rules)
}

// repeat calls do again and again, until stop is called.
func repeat(do func(context.Context)) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var loop sync.WaitGroup
	loop.Go(func() {
		for ; ctx.Err() == nil; time.Sleep(5 * time.Millisecond) {
			do(ctx)
		}
	})
	return func() { cancel(); loop.Wait() }
}
