package http

import (
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"net/http/httptrace"
	"net/textproto"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/proxy/wire"
	"github.com/weirnet/weir/pkg/testutils/testmode"
	"github.com/weirnet/weir/proxy/guard"
)

// awaitBytes reads exactly these bytes.
func (p peer) awaitBytes(want string) peer {
	p.t.Helper()
	got := make([]byte, len(want))
	n, err := io.ReadFull(p.in, got)
	require.Equal(p.t, want, string(got[:n]), "error: %v", err)
	return p
}

// generator makes valid HTTP/1 messages.
type generator struct{ *rand.Rand }

func (g generator) oneOf(choices ...string) string { return choices[g.IntN(len(choices))] }

func (g generator) several(most int, one func() string) (all string) {
	for range g.IntN(most + 1) {
		all += one()
	}
	return all
}

func (g generator) field(name, value string) string {
	return g.oneOf(name, strings.ToLower(name), strings.ToUpper(name)) + g.oneOf(": ", ":", ":\t ") + value + g.oneOf("", "", " ") + "\r\n"
}

func (g generator) fields() string {
	return g.several(4, func() string {
		return g.field(g.oneOf("SOAPAction", "x-amz-meta-Owner", "X_Under.score", "Pragma", "Set-Cookie", "Keep-Alive", "Proxy-Connection", "TE", "Trailer"),
			g.oneOf("", "no-cache", "a, b;q=1", `"x\"y"`, "\xe4\xff", strings.Repeat("v", g.IntN(3000))))
	})
}

func (g generator) data() string {
	data := make([]byte, 1+g.IntN(1<<g.IntN(18)))
	for i := range data {
		data[i] = "\r\n0a\x00"[g.IntN(5)]
	}
	return string(data)
}

// body returns the header line that frames a body, and that body.
func (g generator) body(proto string) (framing, body string) {
	if proto == "HTTP/1.0" || g.IntN(2) == 0 {
		body = g.oneOf("", g.data(), g.data())
		return g.field("Content-Length", fmt.Sprintf(g.oneOf("%d", "%08d"), len(body))), body
	}
	size := func(n int) string {
		return fmt.Sprintf(g.oneOf("%x", "%X", "%08x"), n) + g.oneOf("", "", ";a", `;sig=1f ; b="c;\"d"`) + "\r\n"
	}
	body = g.several(4, func() string { data := g.data(); return size(len(data)) + data + "\r\n" })
	return g.field("Transfer-Encoding", g.oneOf("chunked", "Chunked", "gzip, chunked")), body + size(0) + g.fields() + "\r\n"
}

func (g generator) target(method string) string {
	switch {
	case method == "CONNECT":
		return "example.test:443"
	case method == "OPTIONS" && g.IntN(2) == 0:
		return "*"
	}
	return g.oneOf("", "", "", "http://example.test", "ftp://user@[::1]:21") + "/" + g.several(8, func() string {
		return g.oneOf("a", "/", "//", "/./", "/../", "%2F", "%2f", "%252F", "%5C", "%00", "%7e", "@acme", ";v=1", "..;", "http://x", "?", "&q=%20")
	})
}

// exchange returns a request and its answers. ends says that the connection carries no further request.
func (g generator) exchange() (request, answer string, ends bool) {
	method := g.oneOf("GET", "GET", "HEAD", "POST", "PUT", "DELETE", "OPTIONS", "M-SEARCH", "CONNECT")
	proto := g.oneOf("HTTP/1.1", "HTTP/1.1", "HTTP/1.0")
	framing, body := g.body(proto)
	if method == "CONNECT" || g.IntN(2) == 0 {
		framing, body = "", ""
	}
	const upgrade = "Connection: Upgrade\r\nUpgrade: SPDY/3.1\r\n"
	option := g.oneOf("", "Connection: keep-alive, TE\r\n", "Expect: 100-continue\r\n", upgrade)
	request = method + " " + g.target(method) + " " + proto + "\r\n" + g.fields() + g.field("Host", g.oneOf("example.test", "A.test.:80", "", "a%20b:")) +
		option + g.fields() + framing + g.fields() + "\r\n" + body

	statusLine := func(status string) string {
		return proto + " " + status + g.oneOf(" OK", " ", " Tr\xe8s  bien") + "\r\n" + g.fields()
	}
	answer = g.several(2, func() string { return statusLine(g.oneOf("100", "102", "103")) + "\r\n" })
	status := g.oneOf("200", "200", "204", "304", "404", "599")
	framing, body = g.body(proto)
	switch {
	case option == upgrade && g.IntN(2) == 0:
		return request, answer + statusLine("101") + upgrade + "\r\n" + g.data(), true
	case method == "CONNECT" && status[0] == '2':
		framing, ends = "", true
	case method == "HEAD" || status == "204" || status == "304":
		body = ""
	case g.IntN(8) == 0:
		framing, ends = "", true
	}
	return request, answer + statusLine(status) + framing + g.fields() + "\r\n" + body, ends
}

// write sends text in random pieces in the background, and then maybe a half-close.
func (g generator) write(to *net.TCPConn, text string, last bool) {
	own := rand.New(rand.NewPCG(g.Uint64(), 0))
	go func() {
		for text != "" {
			n := min(len(text), 1+own.IntN(1<<own.IntN(17)))
			_, _ = io.WriteString(to, text[:n]) // the reader notices a failure
			if text = text[n:]; own.IntN(8) == 0 {
				time.Sleep(time.Microsecond)
			}
		}
		if last {
			_ = to.CloseWrite()
		}
	}()
}

// Without the rule, TCP gives each end the bytes of the other.
func TestRandomExchangesArriveByteForByteUnderARuleThatAllowsAll(t *testing.T) {
	t.Parallel()
	seeds := uint64(300)
	if testmode.Long() {
		seeds = 10_000
	}
	for seed := range seeds {
		require.True(t, t.Run(fmt.Sprint(seed), func(t *testing.T) {
			g := generator{rand.New(rand.NewPCG(seed, 0))}
			r, client, accept := playUnder(t, types.HTTPMatch{}, "")
			var server peer
			for last := false; !last; {
				request, answer, ends := g.exchange()
				last = ends || g.IntN(4) == 0
				halfClose := last && g.IntN(2) == 0
				if g.write(client.TCPConn, request, halfClose); server.in == nil {
					server = accept()
				}
				if server.awaitBytes(request); halfClose {
					server.awaitClose()
				}
				g.write(server.TCPConn, answer, last)
				client.awaitBytes(answer)
				require.Len(t, r.guard.TakeLog(), 1, "each request is judged")
			}
			client.awaitClose()
		}))
	}
}

func TestAnOrdinaryExchangeArrivesByteForByteUnderAPathRule(t *testing.T) {
	request := "POST http://ok/public/g%2Fp//a HTTP/1.1~SOAPAction: x~host: ok~Pragma: no-cache~transfer-encoding: chunked~~1~a~0~x-sum: 1~~"
	answer := "HTTP/1.1 102 Processing~~HTTP/1.1 200 Fine~x-amz-meta-owner: me~Trailer: A~Transfer-Encoding: chunked~~0~A: b~~"
	client, accept := playBoth(t, request)
	require.NoError(t, client.CloseWrite())
	server := accept().awaitBytes(expand(request))
	server.awaitClose()
	server.say(answer)
	client.awaitBytes(expand(answer))
}

func TestOnlyARuleThatAllowsAllOrNamesATunnelLetsItPass(t *testing.T) {
	const (
		connect, connected = "CONNECT ok:443$H~", "HTTP/1.1 200 Established~~"
		upgrade, upgraded  = "POST /public/a$HConnection: Upgrade~Upgrade: SPDY/3.1~~", "HTTP/1.1 101 OK~Upgrade: SPDY/3.1~~"
	)
	type rule = types.HTTPMatch
	for _, c := range []struct {
		rule            rule
		request, answer string
	}{
		{rule{}, connect, connected}, {rule{Method: "GET|CONNECT", Host: "ok:443"}, connect, connected},
		{rule{}, upgrade, upgraded}, {rule{Path: "/public/a", Headers: []types.HeaderMatch{{Name: "upgrade", Value: "SPDY/3.1"}}}, upgrade, upgraded},
	} {
		r, client, accept := playUnder(t, c.rule, c.request+"\x16early")
		server := accept().awaitBytes(expand(c.request)).say(c.answer + "\nhello").awaitBytes("\x16early")
		r.rules(public, c.rule)
		r.row.Store(&guard.Row{Ingress: end(2)})
		client.awaitBytes(expand(c.answer) + "\nhello").say("more")
		server.awaitBytes("more")

		r.row.Store(&guard.Row{Ingress: end(1)})
		client.say("$BAD")
		_, err := server.in.ReadByte()
		require.ErrorIs(t, err, syscall.ECONNRESET, "the tunnel must end with its rule")
		require.Equal(t, wire.Denied, r.guard.TakeLog()[1].Verdict)
	}
	for _, m := range []rule{{Host: "ok"}, {Method: ".*", Host: "ok"}, {Path: "/.*"}, {Method: "CONNECT", Host: "ok:80"}} {
		_, client, _ := playUnder(t, m, connect)
		client.awaitStatus(403)
	}
	client, accept := playBoth(t, upgrade)
	accept().awaitBytes(expand("POST /public/a$H~")).say(upgraded)
	client.awaitStatus(502)
}

func TestBytesAfterADeclinedTunnelAreJudged(t *testing.T) {
	_, client, accept := playUnder(t, types.HTTPMatch{Method: "CONNECT"}, "CONNECT ok:443$H~$BAD")
	accept().awaitRequest().say("HTTP/1.1 407 Who~Content-Length: 0~~")
	client.awaitStatus(407).awaitStatus(403)
}

func TestABodyThatTheServerTurnsDownIsNotSent(t *testing.T) {
	client, accept := playBoth(t, "POST /public/a$HExpect: 100-continue~Content-Length: 35~~")
	server := accept().awaitRequest().say("HTTP/1.1 417 No~Content-Length: 0~~")
	client.awaitStatus(417).say("$BAD")
	server.awaitClose()
}

func TestAClientThatSendsAllBeforeItReadsGetsAnEarlyAnswer(t *testing.T) {
	for _, rule := range []types.HTTPMatch{{}, public} {
		_, client, accept := playUnder(t, rule, "POST /public/a$HContent-Length: 33554432~~")
		require.NoError(t, accept().awaitRequest().say("HTTP/1.1 413 Too Large~Content-Length: 0~~").Close())
		_, err := client.Write(make([]byte, 32<<20))
		require.NoError(t, err)
		client.awaitStatus(413)
	}
}

func TestATrailerCannotReplaceAHeaderThatARuleReads(t *testing.T) {
	bothVersions(t, func(t *testing.T, http2 bool) {
		r := newRig(t, origin(t, func(w http.ResponseWriter, r *http.Request) {
			_, _ = io.Copy(io.Discard, r.Body)
			_, _ = fmt.Fprint(w, r.Trailer)
		}))
		r.rules(types.HTTPMatch{Headers: []types.HeaderMatch{{Name: "X-User", Value: "guest"}}})
		for name, want := range map[string]string{"X-Sum": "map[X-Sum:[admin]]", "X_user": "a trailer could replace"} {
			request, err := http.NewRequest("POST", "http://ok/", io.NopCloser(strings.NewReader("x")))
			require.NoError(t, err)
			request.Header, request.Trailer = http.Header{"X-User": {"guest"}}, http.Header{name: {"admin"}}
			c := connect(t, r.addr, http2)
			answer, err := c.RoundTrip(request)
			require.NoError(t, err)
			require.Contains(t, c.text(answer), want)
		}
	})
}

func TestHTTP2KeepsPathsAndInterimAnswers(t *testing.T) {
	r := newRig(t, origin(t, func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Link", "<a>")
		w.WriteHeader(http.StatusEarlyHints)
		_, _ = io.WriteString(w, r.RequestURI)
	}))
	r.rules(types.HTTPMatch{})
	c := connect(t, r.addr, true)
	for _, path := range []string{"/@acme%2fpkg", "//lead", "/a/./b//../c?"} {
		var interim string
		ctx := httptrace.WithClientTrace(t.Context(), &httptrace.ClientTrace{Got1xxResponse: func(status int, h textproto.MIMEHeader) error {
			interim = fmt.Sprint(status, h["Link"])
			return nil
		}})
		request, err := http.NewRequestWithContext(ctx, "GET", "http://ok"+path, nil)
		require.NoError(t, err)
		answer, err := c.RoundTrip(request)
		require.NoError(t, err)
		require.Equal(t, []string{path, "103 [<a>]"}, []string{c.text(answer), interim})
	}
}

func TestTheRecordOfARefusalHasPathRuleAndTheSentenceThatTheClientGot(t *testing.T) {
	for request, path := range map[string]string{
		"GET /public/..%2Fadmin?secret$H~": "/public/..%2Fadmin", "GET /\x1b\xff$H~": "/%1B%FF", "GET /public/a$HContent-Length: x~~": "/public/a",
	} {
		r, client, _ := playUnder(t, public, request)
		require.NoError(t, client.CloseWrite())
		answer, err := io.ReadAll(client.in)
		require.NoError(t, err)
		record := r.guard.TakeLog()[0]
		require.Equal(t, path, record.HTTP.Path)
		require.EqualValues(t, 11, record.Rule)
		require.NotEmpty(t, record.Reason)
		require.Contains(t, string(answer), record.Reason)
		require.NotContains(t, record.Reason, "secret")
	}
}

func TestADeniedUploadInHTTP2EndsWithItsStatusAndNoReset(t *testing.T) {
	addr := newRig(t, "127.0.0.1:1").addr
	body, upload := io.Pipe()
	sent := make(chan error)
	go func() {
		_, err := upload.Write(make([]byte, 2<<20))
		_ = upload.Close()
		sent <- err
	}()
	start := time.Now()
	require.Equal(t, 403, connect(t, addr, true).do("PUT", "/private", nil, body).StatusCode)
	require.True(t, <-sent == nil || time.Since(start) >= lingerTimeout, "the upload was cut short")
}
