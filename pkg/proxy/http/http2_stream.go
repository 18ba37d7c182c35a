package http

import (
	"errors"
	"io"
	"maps"
	"net/http"
	"net/http/httptrace"
	"net/textproto"
	"net/url"
	"strings"
	"sync"
	"time"

	"github.com/weirnet/weir/pkg/policy/l7"
)

var buffers = sync.Pool{New: func() any { return new([32 << 10]byte) }}

// grpcStatus maps the proxy's own answers to PERMISSION_DENIED and UNAVAILABLE.
var grpcStatus = map[int]string{http.StatusForbidden: "7", http.StatusServiceUnavailable: "14"}

// ServeHTTP serves one stream of HTTP/2.
func (c *conn2) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var v verdict
	refused := v.start(c.conn, r.Proto, r.Method, r.RequestURI, r.Host)
	defer v.release()
	hasNoRules := refused != nil && v.sides == nil
	var answer *http.Response
	if refused == nil {
		answer, refused = c.forward(&v, w, r)
	}
	if hasNoRules || c.conn.server.draining.Load() {
		w.Header().Set("Connection", "close") // this sends GOAWAY
	}
	if refused != nil {
		v.log(refused.status, refused.reason)
		refuseStream(w, r, refused)
		return
	}
	v.log(answer.StatusCode, "")
	relayStream(w, answer)
}

// checkStream refuses a request that a server could misread, above all one that converts it to HTTP/1.
func checkStream(v *verdict, r *http.Request) *refusal {
	switch hosts := r.Header["Host"]; {
	case !l7.IsToken(r.Method) || strings.Contains(r.RequestURI, " "):
		return &refusal{http.StatusBadRequest, "the method or the path is malformed"}
	case len(hosts) > 1 || len(hosts) == 1 && hosts[0] != r.Host:
		return &refusal{http.StatusBadRequest, "the Host header differs from :authority"}
	case r.Header["Content_length"] != nil || r.Header["Transfer_encoding"] != nil:
		return &refusal{http.StatusBadRequest, "a header could be mistaken for the length of the body"}
	}
	for name := range r.Trailer {
		isHarmless := func(sets ...*l7.Set) bool {
			reads := l7.HeaderFilter(sets...)
			return reads == nil || !reads(name) || l7.AllowsAll(sets...)
		}
		if !bothEnds(v.sides, isHarmless) {
			return &refusal{http.StatusBadRequest, "a trailer could replace a header by which the request was judged"}
		}
	}
	return nil
}

// forward judges a request and sends it. It writes the interim answers to w, and returns the final one.
func (c *conn2) forward(v *verdict, w http.ResponseWriter, r *http.Request) (*http.Response, *refusal) {
	if refused := checkStream(v, r); refused != nil {
		return nil, refused
	}
	out := &http.Request{
		Method: r.Method, Host: v.received.Host, Header: r.Header.Clone(), ContentLength: r.ContentLength, Trailer: r.Trailer,
		URL: &url.URL{Scheme: "http", Host: "server", Opaque: v.received.Target}, // Opaque is sent as it is
	}
	if refused := v.judge(out.Header); refused != nil {
		return nil, refused
	}
	if strings.HasPrefix(out.URL.Opaque, "//") { // net/http would take its first segment for the host
		out.URL.Opaque = "//" + out.Host + out.URL.Opaque
	}
	if _, ok := out.Header["User-Agent"]; !ok {
		out.Header["User-Agent"] = nil // otherwise net/http adds its own
	}
	if r.ContentLength != 0 {
		out.Body = r.Body
	}
	interim := interimWriter{w: w}
	defer interim.stop()
	answer, err := c.roundTrip(out.WithContext(httptrace.WithClientTrace(r.Context(), &httptrace.ClientTrace{Got1xxResponse: interim.write})))
	switch {
	case err != nil && r.Context().Err() != nil:
		return nil, &refusal{http.StatusServiceUnavailable, "the client left before the answer"}
	case err != nil:
		return nil, noAnswer(err)
	case answer.StatusCode < http.StatusOK || answer.StatusCode > 999:
		return nil, noAnswer(answer.Body.Close())
	}
	return answer, nil
}

// interimWriter passes on interim answers from the transport's goroutine, which can outlast a cancelled request.
type interimWriter struct {
	mu sync.Mutex
	w  http.ResponseWriter // nil after stop
}

func (i *interimWriter) write(status int, h textproto.MIMEHeader) error {
	i.mu.Lock()
	defer i.mu.Unlock()
	if i.w != nil && status > http.StatusSwitchingProtocols { // net/http sends status 100 itself
		maps.Copy(i.w.Header(), h)
		i.w.WriteHeader(status)
		clear(i.w.Header())
	}
	return nil
}

func (i *interimWriter) stop() {
	i.mu.Lock()
	defer i.mu.Unlock()
	i.w = nil
}

func refuseStream(w http.ResponseWriter, r *http.Request, refused *refusal) {
	h := w.Header()
	h.Set("Server", "weir-proxy")
	if code := grpcStatus[refused.status]; code != "" && strings.HasPrefix(r.Header.Get("Content-Type"), "application/grpc") {
		h.Set("Content-Type", "application/grpc")
		h.Set("Grpc-Status", code)
		h.Set("Grpc-Message", strings.ReplaceAll(refused.text(), "%", "%25"))
		return
	}
	// An answer during an upload resets the stream, and some clients report that instead of the status.
	if refused.status == http.StatusForbidden { // otherwise the transport may be reading the body
		_ = http.NewResponseController(w).SetReadDeadline(time.Now().Add(lingerTimeout))
		_, _ = io.Copy(io.Discard, r.Body)
	}
	http.Error(w, refused.text(), refused.status)
}

// relayStream passes an answer to the client, each part as soon as it arrives, and closes its body.
func relayStream(w http.ResponseWriter, answer *http.Response) {
	defer func() { _ = answer.Body.Close() }()
	h := w.Header()
	h["Content-Type"], h["Date"] = nil, nil // otherwise net/http invents them
	maps.Copy(h, answer.Header)
	for name := range answer.Trailer {
		h.Add("Trailer", name)
	}
	w.WriteHeader(answer.StatusCode)
	flusher := w.(http.Flusher)
	if answer.ContentLength < 0 { // a stream, whose first bytes may be far away
		flusher.Flush()
	}
	buffer := buffers.Get().(*[32 << 10]byte)
	for {
		n, err := answer.Body.Read(buffer[:])
		if n > 0 {
			if _, err := w.Write(buffer[:n]); err != nil {
				panic(http.ErrAbortHandler) // HTTP/2 may still read the buffer, so it is not reused
			}
		}
		if errors.Is(err, io.EOF) {
			break
		}
		flusher.Flush()
		if err != nil {
			panic(http.ErrAbortHandler) // the client must see that the answer is incomplete
		}
	}
	buffers.Put(buffer)
	for name, values := range answer.Trailer {
		h[http.TrailerPrefix+name] = values
	}
}
