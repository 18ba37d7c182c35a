package k8s

import (
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/weirnet/weir/pkg/util/wait"
)

const (
	firstPause   = time.Second
	longestPause = 30 * time.Second // unless the server asks for more
	longestAsked = time.Minute
)

// ownHeader marks the answers of the transport.
const ownHeader = "Weir-Not-Sent"

// Pauses are shared by all clients of one program. The zero value is ready to use, and safe for concurrent use.
type Pauses struct {
	mu      sync.Mutex
	refused map[target]pause
}

// target names the requests that pause together. A server may limit a single resource, such as Events.
type target struct{ host, method, resource string }

type pause struct {
	backoff time.Duration
	until   time.Time
}

// Wrap returns a transport that keeps the pauses.
func (p *Pauses) Wrap(next http.RoundTripper) http.RoundTripper { return pausingTransport{p, next} }

// WasSent reports whether an answer comes from the server.
func WasSent(resp *http.Response) bool { return resp.Header.Get(ownHeader) == "" }

type pausingTransport struct {
	pauses *Pauses
	next   http.RoundTripper
}

// WrappedRoundTripper lets client-go find the idle connections.
func (t pausingTransport) WrappedRoundTripper() http.RoundTripper { return t.next }

func (t pausingTransport) RoundTrip(req *http.Request) (*http.Response, error) {
	to := target{req.URL.Host, req.Method, resourceOf(req.URL.Path)}
	if to.resource == "leases" || req.URL.Query().Has("watch") {
		return t.next.RoundTrip(req)
	}
	if left := t.pauses.left(to); left > 0 {
		return refuse(req, left), nil
	}

	resp, err := t.next.RoundTrip(req)
	if err == nil {
		t.pauses.note(to, resp)
	}
	return resp, err
}

// resourceOf returns the resource in a path of the API, such as pods. It returns other paths whole.
func resourceOf(path string) string {
	_, rest, found := strings.Cut(path, "/api/v1/")
	parts := strings.Split(rest, "/")
	if !found {
		_, rest, _ = strings.Cut(path, "/apis/")
		parts = strings.Split(rest, "/")
		parts = parts[min(2, len(parts)):] // without group and version
	}

	switch {
	case len(parts) == 0:
		return path
	case len(parts) > 2 && parts[0] == "namespaces":
		return parts[2]
	}
	return parts[0]
}

func (p *Pauses) left(to target) time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	return time.Until(p.refused[to].until)
}

// note begins a pause if an answer asks for one, and else resets the backoff.
func (p *Pauses) note(to target, resp *http.Response) {
	seconds, _ := strconv.Atoi(resp.Header.Get("Retry-After")) // the header is optional
	asked := time.Duration(min(max(seconds, 0), int(longestAsked/time.Second))) * time.Second
	isBusy := resp.StatusCode == http.StatusTooManyRequests || (resp.StatusCode >= http.StatusInternalServerError && asked > 0)

	p.mu.Lock()
	defer p.mu.Unlock()
	last := p.refused[to]
	switch {
	case time.Now().Before(last.until): // the request was on its way beside the one that began the pause
		return
	case !isBusy:
		delete(p.refused, to)
		return
	}

	next := pause{until: time.Now().Add(asked)}
	if to.method != http.MethodGet {
		pauses := wait.Backoff{First: firstPause, Limit: longestPause, Last: last.backoff}
		next.backoff = pauses.Next()
		length := max(asked, next.backoff)
		next.until = time.Now().Add(length + rand.N(length/4))
	}
	if p.refused == nil {
		p.refused = map[target]pause{}
	}
	p.refused[to] = next
}

// refuse answers a request as the server would.
func refuse(req *http.Request, left time.Duration) *http.Response {
	if req.Body != nil {
		_ = req.Body.Close() // nothing was read
	}

	const status = `{"apiVersion":"v1","kind":"Status","status":"Failure","reason":"TooManyRequests","code":429,` +
		`"message":"the API server is overloaded, and has asked for a pause","details":{"retryAfterSeconds":%d}}`
	seconds := int((left + time.Second - 1) / time.Second)
	return &http.Response{
		StatusCode: http.StatusTooManyRequests,
		Header:     http.Header{"Content-Type": {"application/json"}, "Retry-After": {strconv.Itoa(seconds)}, ownHeader: {"true"}},
		Body:       io.NopCloser(strings.NewReader(fmt.Sprintf(status, seconds))),
		Request:    req,
	}
}
