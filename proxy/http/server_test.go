package http

import (
	"bufio"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/proxy/wire"
	"github.com/weirnet/weir/pkg/testutils/testmode"
	"github.com/weirnet/weir/proxy/guard"
)

func TestBothEndsSeeTheSameAsWithoutTheProxyAndTheLogHasNoSecret(t *testing.T) {
	bothVersions(t, func(t *testing.T, http2 bool) {
		server := origin(t, func(w http.ResponseWriter, r *http.Request) {
			body, _ := io.ReadAll(r.Body)
			w.Header()["Content-Type"], w.Header()["Date"], w.Header()["Set-Cookie"] = nil, nil, []string{"a=secret", "b"}
			fmt.Fprintln(w, r.Proto, r.Method, r.Host, r.RequestURI, r.Header, string(body))
		})
		r := newRig(t, server)
		r.rules(types.HTTPMatch{})
		for _, method := range []string{"POST", "HEAD"} {
			var seen []string
			for _, addr := range []string{server, r.addr} {
				c, h := connect(t, addr, http2), http.Header{"Authorization": {"secret"}, "X-Forwarded-For": {"a"}, "User-Agent": nil}
				var body io.Reader
				if method == "POST" {
					body, h["Expect"] = strings.NewReader("secret"), []string{"100-continue"}
				}
				answer := c.do(method, "/public/a%20b?token=secret;x", h, body)
				seen = append(seen, fmt.Sprint(answer.Status, answer.Header, c.text(answer)))
			}
			require.Equal(t, seen[0], seen[1])
		}
		log, _ := json.Marshal(r.guard.TakeLog())
		require.Contains(t, string(log), `"method":"POST","host":"ok","path":"/public/a%20b","status":200`)
		require.NotContains(t, string(log), "secret")
	})
}

// cilium/cilium#23887
func TestTrap7FlowsHaveNoPasswordAndTheQueryOnlyOnRequest(t *testing.T) {
	r := newRig(t, origin(t, hello))
	sets := map[types.L7SetID]types.L7Set{1: {Parser: types.ParserHTTP, Rules: []types.L7Rule{{ID: 11, HTTP: []types.HTTPMatch{public}}}}}
	for logQuery, want := range map[bool]string{false: `"path":"/x"`, true: `"path":"/x?token=t"`} {
		require.NoError(t, r.guard.SetPolicy(wire.Policy{Sets: sets, LogQuery: logQuery}))
		for _, prefix := range []string{"", "http://u:secret@ok"} {
			c := r.send(expand("GET " + prefix + "/x?token=t HTTP/1.1~Host: ok~Authorization: secret~Cookie: a=secret~~"))
			_, err := c.Read(make([]byte, 1)) // the record is made before the answer
			c.Close()
			require.NoError(t, err)
		}
		records := r.guard.TakeLog()
		require.Len(t, records, 2)
		log, _ := json.Marshal(records)
		require.Contains(t, string(log), want)
		require.Equal(t, logQuery, strings.Contains(string(log), "token"))
		require.NotContains(t, string(log), "secret")
	}
}

func TestEachRequestMeetsTheCurrentRulesOfBothEnds(t *testing.T) {
	bothVersions(t, func(t *testing.T, http2 bool) {
		r := newRig(t, origin(t, hello))
		r.rules(public, types.HTTPMatch{Path: ".*/a"})
		c := connect(t, r.addr, http2)
		both := &guard.Row{Egress: end(2), Ingress: end(1)}
		for _, step := range []struct {
			row        *guard.Row
			path, want string
		}{
			{both, "/public/a", "200 forwarded 12 forwarded 11"},
			{both, "/public/b", "403 denied 12"},
			{both, "/a", "403 forwarded 12 denied 11"},
			{&guard.Row{Egress: guard.End{Sets: [2]types.L7SetID{1, 2}}}, "/a", "200 forwarded 12"},
			{&guard.Row{Egress: guard.End{Sets: [2]types.L7SetID{1}, Audit: true}}, "/b", "200 audit 11"},
			{&guard.Row{}, "/b", "200"},
			{nil, "/public/a", "503"}, // trap 5: the row was evicted
		} {
			r.row.Store(step.row)
			got := fmt.Sprint(c.status(step.path, nil))
			for _, a := range r.guard.TakeLog() {
				got += fmt.Sprintf(" %s %d", a.Verdict, a.Rule)
			}
			require.Equal(t, step.want, got)
		}
	})
}

func TestHeaderRules(t *testing.T) {
	r := newRig(t, origin(t, func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprint(w, r.Header["Log"], r.Header["Add"], r.Header["Delete"], r.Header["Replace"])
	}))
	match, h := types.HTTPMatch{Headers: []types.HeaderMatch{{Name: "key"}}}, http.Header{"Key": {"k"}}
	for _, action := range []types.MismatchAction{types.MismatchLog, types.MismatchAdd, types.MismatchDelete, types.MismatchReplace} {
		match.Headers = append(match.Headers, types.HeaderMatch{Name: string(action), Value: "new", Mismatch: action})
		h.Set(string(action), "old")
	}
	r.rules(match)
	c := connect(t, r.addr, false)
	require.Equal(t, "[old] [old new] [] [new]", c.text(c.do("GET", "/", h, nil)))
	require.Len(t, r.guard.TakeLog()[0].HTTP.Mismatches, 4)
	require.Equal(t, 403, c.status("/", http.Header{"Key": {"k"}, "Connection": {"key"}}), "the server would not get the header")
}

func TestAnotherSpellingOfAHeaderCannotCarryAForbiddenValue(t *testing.T) {
	r := newRig(t, origin(t, func(w http.ResponseWriter, r *http.Request) { fmt.Fprint(w, r.Header) }))
	c := connect(t, r.addr, false)
	for action, want := range map[types.MismatchAction]string{
		types.MismatchDeny: "Access denied\n", types.MismatchDelete: "map[]", types.MismatchReplace: "map[X-User:[guest]]",
	} {
		r.rules(types.HTTPMatch{Headers: []types.HeaderMatch{{Name: "x-user", Value: "guest", Mismatch: action}}})
		for _, name := range []string{"X_User", "X.User"} {
			require.Equal(t, want, c.text(c.do("GET", "/", http.Header{"X-User": {"guest"}, name: {"admin"}, "User-Agent": nil}, nil)))
		}
	}
}

func TestG07NoForbiddenRequestPassesWhileThePolicyChanges(t *testing.T) {
	var served, forbidden atomic.Int32
	r := newRig(t, origin(t, func(_ http.ResponseWriter, r *http.Request) {
		if served.Add(1); r.URL.Path != "/public/a" {
			forbidden.Add(1)
		}
	}))
	c := r.send("")
	defer c.Close()
	go io.WriteString(c, strings.Repeat(expand("GET /public/a$H~$BAD"), 2500))
	answers := bufio.NewReader(c)
	for i := range 5000 {
		if i%100 == 0 {
			r.rules(public, types.HTTPMatch{Path: fmt.Sprint("/public/a|/", i)})
			r.row.Store(&guard.Row{Ingress: end(types.L7SetID(1 + i/100%2))})
		}
		answer, err := http.ReadResponse(answers, nil)
		require.NoError(t, err)
		require.Equal(t, []int{200, 403}[i%2], answer.StatusCode)
		answer.Body.Close()
	}
	require.EqualValues(t, 2500, served.Load())
	require.Zero(t, forbidden.Load())
}

func TestBodiesAreStreamedInBothDirectionsWithTrailers(t *testing.T) {
	bothVersions(t, func(t *testing.T, http2 bool) {
		r := newRig(t, origin(t, func(w http.ResponseWriter, r *http.Request) {
			control := http.NewResponseController(w)
			control.EnableFullDuplex()
			for lines := bufio.NewScanner(r.Body); control.Flush() == nil && lines.Scan(); {
				fmt.Fprintln(w, lines.Text())
			}
			w.Header().Set(http.TrailerPrefix+"Grpc-Status", r.Header.Get("Te"))
		}))
		body, upload := io.Pipe()
		c := connect(t, r.addr, http2)
		answer := c.do("POST", "/public/a", http.Header{"Te": {"trailers"}}, body)
		for i := range 3 {
			fmt.Fprintln(upload, i)
			line, _ := bufio.NewReader(answer.Body).ReadString('\n')
			require.Equal(t, fmt.Sprintln(i), line)
		}
		upload.Close()
		require.Empty(t, c.text(answer))
		require.Equal(t, "trailers", answer.Trailer.Get("Grpc-Status"))
	})
}

func TestGRPCErrorsAreASingleFrame(t *testing.T) {
	r := newRig(t, origin(t, func(w http.ResponseWriter, _ *http.Request) {
		w.Header()["Grpc-Status"], w.Header()["Content-Length"] = []string{"5"}, nil
	}))
	c := connect(t, r.addr, true)
	for path, want := range map[string]string{"/public/Get": "5", "/private/Get": "7"} {
		body, upload := io.Pipe() // the client's stream is still open
		answer := c.do("POST", path, http.Header{"Content-Type": {"application/grpc"}}, body)
		require.Equal(t, want, answer.Header.Get("Grpc-Status"))
		require.Zero(t, answer.ContentLength, "the stream must end with the headers")
		upload.Close()
	}
}

func TestABrokenServerLooksBroken(t *testing.T) {
	bothVersions(t, func(t *testing.T, http2 bool) {
		started := make(chan struct{})
		r := newRig(t, origin(t, func(w http.ResponseWriter, r *http.Request) {
			hello(w, r)
			w.(http.Flusher).Flush()
			<-started
			panic(http.ErrAbortHandler)
		}))
		answer := connect(t, r.addr, http2).do("GET", "/public/a", nil, nil)
		close(started)
		_, err := io.ReadAll(answer.Body)
		require.Error(t, err)

		r = newRig(t, "127.0.0.1:1")
		connect(t, r.addr, http2).requireReset()
		require.Contains(t, r.guard.TakeLog()[0].Reason, "connection refused")
	})
}

func TestTrap6TLSOnAnHTTPPortIsClosedAndTold(t *testing.T) {
	r := newRig(t, "127.0.0.1:1")
	c := r.send("")
	defer c.Close()
	require.Error(t, tls.Client(c, &tls.Config{ServerName: "ok"}).Handshake())
	log := r.guard.TakeLog()
	require.Len(t, log, 1)
	require.Equal(t, wire.Error, log[0].Verdict)
	require.Contains(t, log[0].Reason, "TLS")
}

func TestTrap7OnlyARequestedAndAllowedWebSocketBecomesATunnel(t *testing.T) {
	r := newRig(t, origin(t, func(w http.ResponseWriter, r *http.Request) {
		c, buffered, _ := http.NewResponseController(w).Hijack()
		defer c.Close()
		io.WriteString(c, expand("HTTP/1.1 101 OK~Connection: Upgrade~Upgrade: "+r.URL.RawQuery+"~~first "))
		io.Copy(c, buffered.Reader)
		io.WriteString(c, " last")
	}))
	const upgrade = "$HConnection: keep-alive, Upgrade~Upgrade: "
	for request, want := range map[string]int{
		"/public/?websocket" + upgrade + "WebSocket~~early ": 101, "/other?websocket" + upgrade + "websocket~~": 403,
		"/public/?h2c" + upgrade + "websocket~~": 502, "/public/?h2c" + upgrade + "h2c~~": 502, "/public/?websocket$H~": 502,
	} {
		c := r.send(expand("GET " + request))
		defer c.Close()
		in := bufio.NewReader(c)
		answer, err := http.ReadResponse(in, nil)
		require.NoError(t, err)
		require.Equal(t, want, answer.StatusCode, request)
		if want == 101 {
			io.WriteString(c, "late")
			c.CloseWrite()
			rest, _ := io.ReadAll(in)
			require.Equal(t, "first early late last", string(rest))
		}
	}
}

func TestTrap8AnAllowedRequestHasNoTimeLimit(t *testing.T) {
	const limit = 3 * time.Second
	silence := limit + time.Second/2
	if testmode.Long() {
		silence = 130 * time.Second
	}
	t.Parallel()
	resume := make(chan struct{})
	r := newRig(t, origin(t, func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/public/stream" {
			w.(http.Flusher).Flush()
			<-resume
		} else {
			time.Sleep(silence)
			close(resume)
		}
		hello(w, r)
	}), func(c *Config) { c.HeaderTimeout = limit })
	one := connect(t, r.addr, false).do("GET", "/public/stream", nil, nil)
	two := connect(t, r.addr, true).do("GET", "/public/stream", nil, nil)
	c := connect(t, r.addr, false)
	require.Equal(t, "hellohellohello", c.text(c.do("GET", "/public/slow", nil, nil))+c.text(one)+c.text(two))
}

func TestSlowLorisIsClosed(t *testing.T) {
	t.Parallel()
	r := newRig(t, "127.0.0.1:1", func(c *Config) { c.HeaderTimeout = 50 * time.Millisecond })
	for _, start := range []string{"", "GET /", "GET /public/a$HX: ", "PRI * HTTP/2.0~", "POST /private$HContent-Length: 9~~"} {
		c := r.send(expand(start))
		_, err := io.ReadAll(c)
		require.NotErrorIs(t, err, os.ErrDeadlineExceeded, start)
		c.Close()
	}
}

func TestLimitsOfHeadersAndRequests(t *testing.T) {
	t.Parallel()
	left := make(chan struct{})
	r := newRig(t, origin(t, func(w http.ResponseWriter, r *http.Request) {
		w.(http.Flusher).Flush()
		<-r.Context().Done()
		close(left)
	}), func(c *Config) { c.Requests = guard.NewQuota(4) })
	require.Equal(t, "431", r.play(expand("GET /public/a$HX: "+strings.Repeat("x", 70<<10)+"~~")))

	// A request keeps its place until after its answer is written, and a client has only one here.
	require.Eventually(t, func() bool { return r.config.Requests.Used() == 0 }, patience, time.Millisecond)

	c := connect(t, r.addr, true)
	require.Equal(t, 200, c.do("GET", "/public/a", nil, nil).StatusCode)
	require.Equal(t, 503, c.status("/public/a", nil))
	c.Close()
	<-left // the server learns that the client has gone
}

func TestDrainEndsAConnectionAfterItsNextAnswer(t *testing.T) {
	bothVersions(t, func(t *testing.T, http2 bool) {
		r := newRig(t, origin(t, hello))
		c := connect(t, r.addr, http2)
		require.Equal(t, 200, c.status("/public/a", nil))
		r.Drain()
		require.Equal(t, 200, c.status("/public/a", nil))
		r.awaitClosed()
	})
}

// A client that stayed would never reach another backend of its Service.
func TestAClientMustReconnectWhenItsServerIsGone(t *testing.T) {
	bothVersions(t, func(t *testing.T, http2 bool) {
		servers := make(chan *http.Server, 1)
		r := newRig(t, origin(t, func(w http.ResponseWriter, r *http.Request) {
			servers <- r.Context().Value(http.ServerContextKey).(*http.Server)
			w.Write(make([]byte, 8<<20))
		}))
		c := connect(t, r.addr, http2)
		answer := c.do("GET", "/public/a", nil, nil)
		go (<-servers).Shutdown(t.Context())
		require.Equal(t, 8<<20, len(c.text(answer)))
		r.awaitClosed()

		r = newRig(t, "127.0.0.1:1")
		connect(t, r.addr, http2).requireReset()
		r.awaitClosed()
	})
}

func TestStreamsBeyondTheServersLimitWait(t *testing.T) {
	r := newRig(t, origin(t, func(w http.ResponseWriter, r *http.Request) {
		io.ReadAll(r.Body)
		io.WriteString(w, r.RemoteAddr)
	}))
	c := connect(t, r.addr, true)
	post := func() string { return c.text(c.do("POST", "/public/a", nil, strings.NewReader("x"))) }
	first, others := post(), make(chan string, 100)
	for range cap(others) {
		go func() { others <- post() }()
	}
	for range cap(others) {
		require.Equal(t, first, <-others)
	}
}
