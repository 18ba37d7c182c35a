package k8s

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"net/http/httptrace"
	"net/url"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"k8s.io/client-go/rest"
)

// ServersVariable is the environment variable of the agent's setting k8s-api-server. Operator and speaker read it too.
const ServersVariable = "WEIR_K8S_API_SERVER"

// connectTimeout includes the TLS handshake. It leaves a request of 10 s the time to try four servers.
const connectTimeout = 3 * time.Second

const readyTimeout = 5 * time.Second

// servers are the API servers of one cluster. They are safe for concurrent use.
type servers struct {
	urls           []*url.URL
	connectTimeout time.Duration

	mu      sync.Mutex
	current *choice
}

// choice is a period in which all requests go to one server.
type choice struct {
	index int
	ctx   context.Context // ends with the period
	end   context.CancelCauseFunc
}

// IsServerList reports whether the value of the setting names several servers.
func IsServerList(setting string) bool { return strings.Contains(setting, ",") }

// ConfigureFailover makes a client leave a dead server, and use the URLs of the setting, which commas separate.
// With an empty setting it keeps its address, behind which there may be several servers too.
func ConfigureFailover(config *rest.Config, setting string) error {
	config.Dial = noticingDeadServers(config.Dial)
	if !IsServerList(setting) {
		config.Host = cmp.Or(setting, config.Host)
		return nil
	}

	s, err := parse(setting)
	if err != nil {
		return fmt.Errorf("k8s-api-server: %w", err)
	}
	config.Host = s.urls[0].String()
	config.Wrap(s.wrap)
	return nil
}

func parse(list string) (*servers, error) {
	s := &servers{connectTimeout: connectTimeout}
	for text := range strings.SplitSeq(list, ",") {
		u, err := url.Parse(strings.TrimSuffix(strings.TrimSpace(text), "/"))
		if err != nil || u.Scheme != "https" || u.Hostname() == "" || u.Path != "" {
			return nil, fmt.Errorf("%q cannot be one of several API servers; give URLs such as https://192.0.2.1:6443", text)
		}
		s.urls = append(s.urls, u)
	}

	s.choose(rand.N(len(s.urls)))
	return s, nil
}

// wrap returns a transport that replaces the server of each request.
func (s *servers) wrap(next http.RoundTripper) http.RoundTripper { return failoverTransport{s, next} }

func (s *servers) choose(index int) {
	ctx, end := context.WithCancelCause(context.Background())
	s.current = &choice{index, ctx, end}
}

func (s *servers) chosen() *choice {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.current
}

// leave moves on to the next server, unless another request has done so.
func (s *servers) leave(failed *choice) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.current == failed {
		s.choose((failed.index + 1) % len(s.urls))
		failed.end(fmt.Errorf("%s has failed another request", s.urls[failed.index].Host))
	}
}

type failoverTransport struct {
	*servers
	next http.RoundTripper
}

func (t failoverTransport) RoundTrip(req *http.Request) (*http.Response, error) {
	for untried := len(t.urls) - 1; ; untried-- {
		server := t.chosen()
		resp, connected, err := t.send(req, server, untried > 0)
		if err == nil {
			return resp, nil
		}

		if !errors.Is(req.Context().Err(), context.Canceled) {
			t.leave(server)
		}
		if connected || untried == 0 || req.Context().Err() != nil {
			return nil, err
		}

		req = withNewBody(req)
		if req == nil {
			return nil, err
		}
	}
}

// send tries one server. The last of a request may take its time, so that a slow network is no outage.
func (t failoverTransport) send(req *http.Request, server *choice, hurry bool) (resp *http.Response, connected bool, err error) {
	host := t.urls[server.index].Host
	ctx, cancel := context.WithCancelCause(req.Context())
	unwatch := context.AfterFunc(server.ctx, func() { cancel(context.Cause(server.ctx)) })
	release := func() {
		unwatch()
		cancel(nil)
	}

	var gotConn atomic.Bool
	ctx = httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{GotConn: func(httptrace.GotConnInfo) { gotConn.Store(true) }})
	if hurry {
		timer := time.AfterFunc(t.connectTimeout, func() {
			if !gotConn.Load() {
				cancel(fmt.Errorf("no connection to %s within %s", host, t.connectTimeout))
			}
		})
		defer timer.Stop()
	}

	req = req.Clone(ctx)
	req.URL.Host, req.Host = host, host
	resp, err = t.next.RoundTrip(req)
	if err != nil {
		release()
		return nil, gotConn.Load(), err
	}

	// A broken webhook fails a request on every server, so only the server's own word counts.
	if resp.StatusCode >= http.StatusInternalServerError && !t.isReady(req) {
		unwatch() // the caller still reads the reason
		t.leave(server)
	}
	resp.Body = releasingBody{resp.Body, release}
	return resp, true, nil
}

// isReady asks the server that has answered a request, with the same credentials.
func (t failoverTransport) isReady(answered *http.Request) bool {
	ctx, cancel := context.WithTimeout(answered.Context(), readyTimeout)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "https://"+answered.URL.Host+"/readyz", nil)
	if err != nil {
		return false
	}
	req.Header = answered.Header

	resp, err := t.next.RoundTrip(req)
	if err != nil {
		return false
	}
	_ = resp.Body.Close() // only the status counts
	return resp.StatusCode < http.StatusInternalServerError
}

// withNewBody returns the request ready for another attempt, or nil if its body cannot be read again.
func withNewBody(req *http.Request) *http.Request {
	if req.Body == nil || req.Body == http.NoBody {
		return req
	}
	if req.GetBody == nil {
		return nil
	}

	body, err := req.GetBody()
	if err != nil {
		return nil
	}
	req = req.Clone(req.Context())
	req.Body = body
	return req
}

type releasingBody struct {
	io.ReadCloser
	release func()
}

func (b releasingBody) Close() error {
	defer b.release()
	return b.ReadCloser.Close()
}
