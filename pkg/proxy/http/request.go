package http

import (
	"cmp"
	"errors"
	"io"
	"net"
	"net/http"
	"net/url"
	"strings"
	"sync/atomic"
	"time"

	"golang.org/x/net/http/httpguts"

	"github.com/weirnet/weir/pkg/policy/l7"
	"github.com/weirnet/weir/pkg/proxy/guard"
	"github.com/weirnet/weir/pkg/proxy/wire"
)

func (s *Server) serveRequest(c *conn, w http.ResponseWriter, r *http.Request) {
	c.handled.Store(true)
	sides, err := c.flow.Rules()
	if err != nil || s.draining.Load() {
		w.Header().Set("Connection", "close") // in HTTP/2 this sends GOAWAY
	}
	if err != nil {
		refuse(w, r, http.StatusServiceUnavailable, err.Error())
		return
	}
	record := wire.HTTP{Protocol: r.Proto, Method: clip(r.Method, 32)}
	fail := func(sides []guard.Side, status int, reason string) {
		record.Status = status
		s.log(sides, record, reason)
		refuse(w, r, status, cmp.Or(reason, "Access denied"))
	}
	first := sides[:min(1, len(sides))]
	if !s.config.Requests.Take(c.flow.Tuple) {
		s.config.Guard.Count(wire.Overloaded)
		fail(first, http.StatusServiceUnavailable, "too many requests are in progress")
		return
	}
	defer s.config.Requests.Release(c.flow.Tuple)
	c.requests.Add(1)
	defer c.requests.Add(-1)

	out, request, err := normalise(r, c.address)
	if err != nil {
		fail(first, http.StatusBadRequest, err.Error())
		return
	}
	path := request.Path()
	if s.config.Guard.LogsQuery() {
		path = request.Target
	}
	record.Host, record.Path = clip(request.Host, 260), clip(path, 1024)
	for i := range sides {
		d := l7.MatchHTTP(request, sides[i].Sets[:]...)
		if !sides[i].Decide(d) {
			fail(sides[:i+1], http.StatusForbidden, "")
			return
		}
		for _, m := range d.Mismatches {
			record.Mismatches = append(record.Mismatches, m.Name)
		}
		l7.Act(out.Header, d.Mismatches)
	}
	if _, ok := out.Header["User-Agent"]; !ok {
		out.Header["User-Agent"] = nil // otherwise net/http adds its own
	}

	roundTrip := c.roundTrip1
	if r.ProtoMajor == 2 {
		roundTrip = c.roundTrip2
	}
	answer, err := roundTrip(out)
	upload, _ := out.Body.(*body)
	if err != nil && upload != nil && upload.broken.Load() {
		fail(sides, http.StatusBadRequest, "the body is malformed or incomplete")
		return
	}
	if err != nil {
		fail(sides, http.StatusServiceUnavailable, whyNoAnswer(r, err))
		return
	}
	defer answer.Body.Close()
	server, isTunnel := answer.Body.(io.ReadWriteCloser)
	if answer.StatusCode < http.StatusOK && !(answer.StatusCode == http.StatusSwitchingProtocols && isTunnel && isWebSocket(out.Header) && isWebSocket(answer.Header)) {
		fail(sides, http.StatusBadGateway, "the server switched to a protocol that was not requested")
		return
	}
	record.Status = answer.StatusCode
	s.log(sides, record, "")
	if answer.StatusCode == http.StatusSwitchingProtocols {
		tunnel(w, answer.Header, server)
		return
	}
	if answer.Close || upload != nil && !upload.done.Load() {
		// On a connection that stays open, net/http discards the rest of an upload before it answers.
		w.Header().Set("Connection", "close")
	}
	relay(w, answer)
}

// normalise returns the request for the server and the same request for the matcher. The two
// share their headers. An error has no part of the request in its text.
func normalise(r *http.Request, server string) (*http.Request, l7.Request, error) {
	if r.Method == http.MethodConnect || r.Method == "PRI" {
		return nil, l7.Request{}, errors.New("HTTP rules cannot read a tunnel")
	}
	h := r.Header.Clone()
	if hosts := h["Host"]; len(hosts) > 1 || len(hosts) == 1 && hosts[0] != r.Host {
		return nil, l7.Request{}, errors.New("the Host header differs from :authority")
	}
	if h["Content_length"] != nil || h["Transfer_encoding"] != nil {
		return nil, l7.Request{}, errors.New("a header could be mistaken for the length of the body")
	}
	dropHopHeaders(h)
	if httpguts.HeaderValuesContainsToken(r.Header["Te"], "trailers") {
		h.Set("Te", "trailers")
	}
	if r.Method == http.MethodGet && r.ContentLength == 0 && isWebSocket(r.Header) {
		h.Set("Connection", "Upgrade")
		h.Set("Upgrade", "websocket")
	}
	request, err := l7.NewRequest(r.Method, r.RequestURI, cmp.Or(r.Host, server), h)
	if err != nil {
		return nil, l7.Request{}, err
	}
	out := &http.Request{
		Method: request.Method, Host: request.Host, Header: h, ContentLength: r.ContentLength, Close: r.Close,
		URL: &url.URL{Scheme: "http", Host: server, Opaque: request.Target}, // Opaque is sent as it is
	}
	if r.ContentLength != 0 {
		out.Body = &body{Reader: r.Body}
		if r.ProtoMajor == 1 {
			out.TransferEncoding = r.TransferEncoding
			// A server that expects no body could read it as the next request.
			out.Close = out.Close || r.Method != http.MethodPost && r.Method != http.MethodPut && r.Method != http.MethodPatch
		} else {
			out.Body = r.Body // the transport interrupts its read by Close
		}
	}
	return out.WithContext(r.Context()), request, nil
}

// body is the upload of an HTTP/1 client.
type body struct {
	io.Reader
	done, broken atomic.Bool
	wanted       chan bool // by the server; nil unless the client expects status 100
	begun        bool
}

// decide ends the wait for status 100. b may be nil.
func (b *body) decide(wanted bool) {
	if b != nil {
		select {
		case b.wanted <- wanted:
		default:
		}
	}
}

func (b *body) Read(p []byte) (int, error) {
	if b.done.Load() {
		return 0, io.EOF
	}
	if b.wanted != nil && !b.begun { // the first read sends status 100 to the client
		select {
		case wanted := <-b.wanted:
			if !wanted {
				return 0, errors.New("the server does not want the body")
			}
		case <-time.After(continueWait):
		}
		b.begun = true
	}
	n, err := b.Reader.Read(p)
	b.done.Store(err == io.EOF)
	b.broken.Store(err != nil && err != io.EOF)
	return n, err
}

// Close does nothing: closing the client's body would wait for its end.
func (b *body) Close() error { return nil }

// dropHopHeaders removes the headers of a single connection. Proxy-Authorization stays,
// because it is meant for a proxy that the client knows of.
func dropHopHeaders(h http.Header) {
	for _, line := range h["Connection"] {
		for name := range strings.SplitSeq(line, ",") {
			h.Del(strings.TrimSpace(name))
		}
	}
	for _, name := range []string{"Connection", "Proxy-Connection", "Keep-Alive", "Te", "Trailer", "Transfer-Encoding", "Upgrade", "Http2-Settings"} {
		delete(h, name)
	}
}

func isWebSocket(h http.Header) bool {
	return httpguts.HeaderValuesContainsToken(h["Connection"], "upgrade") && strings.EqualFold(h.Get("Upgrade"), "websocket")
}

// whyNoAnswer describes err. Errors of parsers quote traffic, so their text is left out.
func whyNoAnswer(r *http.Request, err error) string {
	if r.Context().Err() != nil {
		return "the client left before the answer"
	}
	if op, ok := errors.AsType[*net.OpError](err); ok && op.Op == "dial" {
		return "the server cannot be reached: " + op.Err.Error()
	}
	return "the server sent no valid answer"
}

func (s *Server) log(sides []guard.Side, record wire.HTTP, reason string) {
	for i := range sides {
		a := sides[i].Access
		a.HTTP, a.Reason, a.Latency = &record, reason, time.Since(a.Time)
		s.config.Guard.Log(a)
	}
}

// clip returns a copy of the first n bytes, so that a record does not keep a long request alive.
func clip(s string, n int) string { return strings.Clone(s[:min(n, len(s))]) }
