package http

import (
	"bufio"
	"context"
	"io"
	"net"
	"net/http"
	"net/netip"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/proxy/wire"
	"github.com/weirnet/weir/proxy/guard"
)

const patience = time.Minute

var public = types.HTTPMatch{Method: "GET|POST", Path: "/public/.*", Host: "ok"}

// rig is a Server between a listener and one server. Its flows have set 1 at ingress.
type rig struct {
	*Server
	t     testing.TB
	addr  string
	guard *guard.Guard
	row   atomic.Pointer[guard.Row] // nil: evicted
	open  atomic.Int32
	early atomic.Bool // the server is dialled before the first request
}

func listen(t testing.TB) net.Listener {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	t.Cleanup(func() { l.Close() })
	return l
}

// origin starts a server for HTTP/1.1 and h2c, and returns its address.
func origin(t testing.TB, handle http.HandlerFunc) string {
	l, s := listen(t), &http.Server{Handler: handle, Protocols: new(http.Protocols), HTTP2: &http.HTTP2Config{MaxConcurrentStreams: 4}}
	s.Protocols.SetHTTP1(true)
	s.Protocols.SetUnencryptedHTTP2(true)
	go s.Serve(l)
	t.Cleanup(func() { s.Close() })
	return l.Addr().String()
}

func newRig(t testing.TB, server string, changes ...func(*Config)) *rig {
	l := listen(t)
	r := &rig{t: t, addr: l.Addr().String()}
	r.row.Store(&guard.Row{Ingress: end(1)})
	r.guard = guard.New(func(guard.Tuple) (guard.Row, bool) {
		if row := r.row.Load(); row != nil {
			return *row, true
		}
		return guard.Row{}, false
	})
	r.rules(public)
	config := Config{Guard: r.guard, Requests: guard.NewQuota(1000),
		Dial: func(ctx context.Context, network string, _, to netip.AddrPort) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, network, to.String())
		}}
	for _, change := range changes {
		change(&config)
	}
	r.Server = NewServer(config)
	go func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			r.open.Add(1)
			var dialled *net.TCPConn
			if r.early.Load() {
				dialled, _ = net.DialTCP("tcp", nil, net.TCPAddrFromAddrPort(netip.MustParseAddrPort(server)))
			}
			r.Serve(c.(*net.TCPConn), dialled, r.guard.Flow(guard.Tuple{Server: netip.MustParseAddrPort(server)}), func() { r.open.Add(-1) })
		}
	}()
	t.Cleanup(r.awaitClosed)
	return r
}

func (r *rig) awaitClosed() {
	require.Eventually(r.t, func() bool { return r.open.Load() == 0 }, patience, time.Millisecond, "the proxy keeps a connection")
}

func end(set types.L7SetID) guard.End { return guard.End{Sets: [2]types.L7SetID{set}} }

// rules makes the sets 1, 2 ... with the rules 11, 12 ...
func (r *rig) rules(matches ...types.HTTPMatch) {
	sets := map[types.L7SetID]types.L7Set{}
	for i, m := range matches {
		sets[types.L7SetID(i+1)] = types.L7Set{Parser: types.ParserHTTP, Rules: []types.L7Rule{{ID: types.RuleID(i + 11), HTTP: []types.HTTPMatch{m}}}}
	}
	require.NoError(r.t, r.guard.SetPolicy(wire.Policy{Sets: sets}))
}

// send opens a connection and writes raw bytes.
func (r *rig) send(text string) *net.TCPConn {
	c, err := net.Dial("tcp", r.addr)
	require.NoError(r.t, err)
	c.SetDeadline(time.Now().Add(patience))
	io.WriteString(c, text)
	return c.(*net.TCPConn)
}

// client is a single connection, which never redials.
type client struct {
	http.RoundTripper
	io.Closer
	t testing.TB
}

// plainClient replaces the client of net/http, which closes its connection if the machine delays one
// of its goroutines by 50 ms.
type plainClient struct {
	out io.Writer
	in  *bufio.Reader
}

func (c plainClient) RoundTrip(r *http.Request) (*http.Response, error) {
	body := r.Body
	held, release := io.Pipe()
	if r.Header.Get("Expect") != "" {
		r.Body = held
	}
	go r.Write(c.out)
	answer, err := http.ReadResponse(c.in, r)
	if err != nil || answer.StatusCode != http.StatusContinue {
		return answer, err
	}
	io.Copy(release, body)
	release.Close()
	return http.ReadResponse(c.in, r)
}

func connect(t testing.TB, addr string, http2 bool) client {
	if !http2 {
		c, err := net.Dial("tcp", addr)
		require.NoError(t, err)
		t.Cleanup(func() { c.Close() })
		return client{plainClient{c, bufio.NewReader(c)}, c, t}
	}
	transport := &http.Transport{Protocols: new(http.Protocols), DisableCompression: true, ExpectContinueTimeout: patience}
	transport.Protocols.SetUnencryptedHTTP2(true)
	c, err := transport.NewClientConn(context.Background(), "http", addr)
	require.NoError(t, err)
	t.Cleanup(func() { c.Close() })
	return client{c, c, t}
}

func (c client) do(method, path string, h http.Header, body io.Reader) *http.Response {
	r, err := http.NewRequest(method, "http://ok"+path, body)
	require.NoError(c.t, err)
	if h != nil {
		r.Header = h
	}
	answer, err := c.RoundTrip(r)
	require.NoError(c.t, err)
	return answer
}

func (c client) text(answer *http.Response) string {
	text, err := io.ReadAll(answer.Body)
	require.NoError(c.t, err)
	answer.Body.Close()
	return string(text)
}

func (c client) status(path string, h http.Header) int {
	answer := c.do("GET", path, h, nil)
	c.text(answer)
	return answer.StatusCode
}

func (c client) requireReset() {
	r, _ := http.NewRequest("GET", "http://ok/public/a", nil)
	_, err := c.RoundTrip(r)
	require.Error(c.t, err)
}

func bothVersions(t *testing.T, test func(t *testing.T, http2 bool)) {
	t.Parallel()
	t.Run("HTTP1", func(t *testing.T) { t.Parallel(); test(t, false) })
	t.Run("h2c", func(t *testing.T) { t.Parallel(); test(t, true) })
}

func hello(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, "hello") }
