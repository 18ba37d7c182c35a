package l7

import (
	"bufio"
	"bytes"
	"context"
	"crypto/rand"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/cli/lab"
	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/test/box"
)

func listenIn(t *testing.T, ns lab.Netns, port uint16) (l net.Listener) {
	require.NoError(t, ns.Do(func() (err error) { l, err = net.Listen("tcp", fmt.Sprint(":", port)); return err }))
	t.Cleanup(func() { _ = l.Close() })
	return l
}

func serveTCP(t *testing.T, ns lab.Netns, port uint16, handle func(*net.TCPConn)) {
	l := listenIn(t, ns, port)
	go func() {
		for c, err := l.Accept(); err == nil; c, err = l.Accept() {
			go func() { handle(c.(*net.TCPConn)); _ = c.Close() }()
		}
	}()
}

func TestTunnelsMoveThroughThreeUpgrades(t *testing.T) {
	const spec = `egress: [{toEndpoints: [{matchLabels: {pod: near}}], toPorts: [{ports: [{port: "8443", protocol: TCP}], serverNames: [a.test]},
  {ports: [{port: "8000", endPort: 8020, protocol: TCP}], rules: {http: [{path: /ok/.*}, {headers: ["Upgrade: a.test"]}]}}]}]`
	env, binary := testutils.Kernel(t, testutils.Tool("nft")), filepath.Join(t.TempDir(), "weir-proxy")
	require.NoError(t, exec.Command("cp", box.Binary(t, "weir-proxy"), binary).Run())

	// The first build of a release may take longer than the deadlines of the tunnels.
	released := filepath.Join(box.FormerBinaries(t, box.LastRelease(t)), "real", "weir-proxy")

	w := startNode(t, env.BPFRoot, "", policyOf("client", spec), "--proxy="+binary)
	eventually(t, func() error { return http1.once(w.client.Netns, at(w.near, 0, portBoth), "ok") })
	upgraded := make(chan struct{})
	open := w.serveEchoes(t, upgraded)

	data := make([]byte, 24<<20) // more than the sockets hold
	_, _ = rand.Read(data)
	read := func(c net.Conn, size int) {
		got, err := io.ReadAll(io.LimitReader(c, int64(size)))
		assert.True(t, bytes.Equal(data[:size], got), "%d of %d bytes, %v", len(got), size, err)
	}
	echo := func(c net.Conn) {
		_, _ = c.Write(data[:20_000])
		read(c, 20_000)
	}
	var clients sync.WaitGroup
	idle := map[string]net.Conn{}
	for _, kind := range []string{"TLS", "websocket", "a.test"} {
		idle[kind], _ = open(kind)
		busy, _ := open(kind)
		blocked, _ := open(kind)
		halfClosed, tcp := open(kind)
		_, _ = halfClosed.Write(data[:1000])
		require.NoError(t, tcp.CloseWrite())
		clients.Go(func() { _, _ = blocked.Write(data) })
		clients.Go(func() {
			stop := repeat(func(context.Context) { echo(busy) })
			<-upgraded
			stop()
			read(blocked, len(data))
			rest, _ := io.ReadAll(halfClosed)
			assert.Equal(t, string(data[:1000])+"bye", string(rest), kind)
		})
	}
	for range 3 {
		former := w.onlyProxy(t)
		require.NoError(t, os.Chtimes(binary, time.Time{}, time.Now()))
		w.restartAgent(t)
		until(t, "the former proxy has ended", func() bool { return !slices.Contains(w.proxies(), former) })
	}
	close(upgraded)
	clients.Wait()
	for _, c := range idle {
		echo(c)
	}
	w.n1.Write("rules.yaml", policyOf("client", strings.ReplaceAll(spec, "a.test", "b.test")))
	w.n1.InForce(1)
	require.ErrorIs(t, askTLS(idle["TLS"]), syscall.ECONNRESET)
	require.ErrorIs(t, askTLS(idle["a.test"]), syscall.ECONNRESET)

	w.downgradeWithAHeldSYN(t, released)
	echo(idle["websocket"])
}

// serveEchoes returns a function that opens a tunnel: by TLS, or by an upgrade to another protocol. After a
// half-close, a server waits for last before it says bye.
func (w *world) serveEchoes(t *testing.T, last <-chan struct{}) func(kind string) (net.Conn, *net.TCPConn) {
	echo := func(c net.Conn) {
		_, _ = io.Copy(struct{ io.Writer }{c}, struct{ io.Reader }{c}) // splice would keep pipes open
		<-last
		_, _ = io.WriteString(c, "bye")
	}
	config := &tls.Config{Certificates: []tls.Certificate{serveTLS(t, w.near.Netns, 443)}}
	serveTCP(t, w.near.Netns, portTLS, func(c *net.TCPConn) { echo(tls.Server(c, config)) })
	serveTCP(t, w.near.Netns, portEgress, func(c *net.TCPConn) {
		if r, err := http.ReadRequest(bufio.NewReader(c)); assert.NoError(t, err) {
			_, _ = fmt.Fprintf(c, "HTTP/1.1 101 OK\r\nConnection: Upgrade\r\nUpgrade: %s\r\n\r\n", r.Header.Get("Upgrade"))
			echo(c)
		}
	})
	return func(kind string) (net.Conn, *net.TCPConn) {
		to := at(w.near, 0, portEgress)
		if kind == "TLS" {
			to = at(w.near, 1, portTLS)
		}
		c := connect(t, w.client.Netns, "tcp", to).(*net.TCPConn)
		require.NoError(t, c.SetDeadline(time.Now().Add(10*patience)))
		if kind == "TLS" {
			secured := tlsClient(c, "a.test").(*tls.Conn)
			require.NoError(t, secured.Handshake())
			return secured, c
		}
		_, _ = fmt.Fprintf(c, "GET /ok/x HTTP/1.1\r\nHost: a\r\nConnection: Upgrade\r\nUpgrade: %s\r\n\r\n", kind)
		_, err := bodyOf(http.ReadResponse(bufio.NewReader(c), nil))
		require.ErrorContains(t, err, "101")
		return c, c
	}
}

func (w *world) downgradeWithAHeldSYN(t *testing.T, released string) {
	sh(t, w.near.Netns, "nft 'table ip slow { chain in { type filter hook input priority 0; tcp dport %d counter drop; }; }'", portBoth)
	result, handOvers := make(chan error, 1), strings.Count(w.proxyLog(), "took over")
	go func() { result <- http1.once(w.client.Netns, at(w.near, 0, portBoth), "ok") }()
	until(t, "the proxy dials", func() bool { return !strings.Contains(sh(t, w.near.Netns, "nft list ruleset"), "packets 0 ") })
	w.restartAgent(t, "--proxy="+released)
	until(t, "the released proxy takes over", func() bool { return strings.Count(w.proxyLog(), "took over") > handOvers })
	sh(t, w.near.Netns, "nft flush ruleset")
	require.NoError(t, <-result)
	require.NoError(t, http1.once(w.client.Netns, at(w.near, 1, portBoth), "ok"))
}
