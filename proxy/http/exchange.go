package http

import (
	"maps"
	"net/http"
	"strconv"
	"sync"
	"sync/atomic"

	"github.com/weirnet/weir/proxy/guard"
	"github.com/weirnet/weir/proxy/http/http1"
)

// exchange is an HTTP/1 request with its answer.
type exchange struct {
	verdict
	request http1.Request // as the server gets it

	restricted bool         // some request would be denied or changed, so none may hide in this one
	mayUpgrade bool         // to any protocol
	isLast     bool         // the proxy has asked the server to close
	tunnel     *tunnelState // if the server has agreed to one

	wanted   chan bool      // whether the server wants the body; nil unless the body waits for that
	uploaded atomic.Bool    // the client has sent the whole body
	upload   sync.WaitGroup // until the body is forwarded or given up
	failure  atomic.Pointer[refusal]
}

// headersFor returns the headers that the rules read, and the test for their names. Both are nil
// for most rules.
func headersFor(sides []guard.Side, head http1.Head) (http.Header, func(name string) bool) {
	reads := headerFilter(sides)
	if reads == nil {
		return nil, nil
	}
	headers := http.Header{}
	for name, value := range head.Fields() {
		if reads(name) {
			headers.Add(name, value)
		}
	}
	return headers, reads
}

// admit judges the request and prepares its head for the server.
func (e *exchange) admit() *refusal {
	r := &e.request
	e.restricted = isRestricted(e.sides)
	switch {
	case e.restricted && r.Expect != "" && !r.Expect.Is("100-continue"):
		return &refusal{http.StatusExpectationFailed, "the Expect header is not 100-continue"}
	case e.restricted && r.Codings != "" && !r.Codings.Is("chunked"):
		return &refusal{http.StatusNotImplemented, "the transfer encoding is not chunked alone"}
	}

	sent, reads := headersFor(e.sides, r.Head)
	headers := maps.Clone(sent)
	if refused := e.judge(headers); refused != nil {
		return refused
	}
	if len(e.record.Mismatches) > 0 {
		eachChange(sent, headers, func(name string, values []string) { r.Head = r.Head.With(name, values...) })
	}

	e.mayUpgrade = r.Upgrade != "" && bothEnds(e.sides, e.received.MayUpgrade)
	if e.restricted {
		r.Body.ForbidsTrailer = reads
		e.preventSmuggling()
	}
	return nil
}

// preventSmuggling deals with valid requests after which a server may read one that was not judged.
func (e *exchange) preventSmuggling() {
	r := &e.request
	if r.Upgrade != "" && !e.mayUpgrade && !e.isWebSocket() { // an offer, which a server may ignore too
		r.Head = r.Head.With("Upgrade").With("HTTP2-Settings").With("Connection")
		for _, option := range []string{"keep-alive", "close"} {
			if r.Connection.Has(option) {
				r.Head = r.Head.With("Connection", option)
			}
		}
	}

	if r.Body.Done() {
		return
	}
	if r.Length < 0 { // in the one spelling that all servers know
		r.Head = r.Head.With("Transfer-Encoding", "chunked")
	} else {
		r.Head = r.Head.With("Content-Length", strconv.FormatInt(r.Length, 10))
	}

	// A server that expects no body, or has turned it down, could read it as the next request.
	if r.Method != http.MethodPost && r.Method != http.MethodPut && r.Method != http.MethodPatch {
		r.Head = r.Head.With("Connection", "close")
		e.isLast = true
	}
	if r.Expect != "" {
		e.wanted = make(chan bool, 1)
	}
}

func (e *exchange) isWebSocket() bool {
	r := &e.request
	return r.Method == http.MethodGet && r.Body.Done() && r.Connection.Has("upgrade") && r.Upgrade.Is("websocket")
}

// releaseBody ends the wait for status 100.
func (e *exchange) releaseBody(wanted bool) {
	select {
	case e.wanted <- wanted:
	default:
	}
}
