package http

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"time"

	"golang.org/x/net/http/httpguts"

	"github.com/weirnet/weir/pkg/proxy/wire"
	"github.com/weirnet/weir/proxy/http/http1"
	"github.com/weirnet/weir/proxy/stream"
)

const http2Head = "PRI * HTTP/2.0\r\n\r\n"

var errHeadTooLong = &http1.Error{Status: http.StatusRequestHeaderFieldsTooLarge, Reason: "the head of the request exceeds 64 KiB"}

var errProxyProtocol = &http1.Error{Status: http.StatusBadRequest, Reason: "HTTP rules cannot read the PROXY protocol; allow this port without them"}

// readRequests reads the client until it ends, or until the connection is parked or changes its protocol.
func (c *conn) readRequests() {
	for resume := c.readRequests; ; {
		if t := c.tunnel.Load(); t != nil && !c.discards {
			t.Run(stream.Client)
			return
		}
		if err := c.client.Await(resume); err != nil {
			if !errors.Is(err, stream.ErrParked) {
				c.clientEnded(err)
			}
			return
		}
		if c.discards {
			c.keepLingering()
			c.client.Discard(len(c.client.Buffered()))
			continue
		}
		c.awaitTurn()
		switch {
		case c.tunnel.Load() != nil:
			continue
		case c.keepLingering(), !skipEmptyLines(c.client):
			c.client.Discard(len(c.client.Buffered()))
			c.turn.Unlock()
			continue
		}
		length, err := c.readRequestHead()
		if !c.isHTTP1 && string(c.client.Buffered()[:length]) == http2Head {
			c.serveHTTP2()
			return
		}
		c.isHTTP1 = true
		c.serveRequest(length, err)
	}
}

// clientEnded passes on a reset or a half-close. A request in progress is still answered.
func (c *conn) clientEnded(err error) {
	c.clearTimeout()
	if !errors.Is(err, io.EOF) {
		c.abort()
		return
	}
	if c.turn.TryLock() && c.tunnel.Load() == nil {
		c.close()
		return
	}
	c.forwardHalfClose()
	c.client.OnHangup(c.close)
}

// skipEmptyLines drops the line ends that some programs send after a body, and reports whether bytes are left.
func skipEmptyLines(from *stream.Conn) bool {
	rest := bytes.TrimLeft(from.Buffered(), "\r\n")
	from.Discard(len(from.Buffered()) - len(rest))
	return len(rest) > 0
}

// readHead waits until the unread bytes begin with a complete head, and returns its length.
func readHead(from *stream.Conn, limit int) (int, error) {
	for searched := 0; ; {
		p := from.Buffered()
		if length := http1.HeadLength(p[:min(len(p), limit)], searched); length > 0 {
			return length, nil
		}
		if searched = len(p); searched >= limit {
			return 0, errHeadTooLong
		}
		if err := from.Fill(); err != nil {
			return 0, err
		}
	}
}

func (c *conn) readRequestHead() (int, error) {
	defer c.clearTimeout()
	p := c.client.Buffered()
	if bytes.HasPrefix(p, []byte("PROXY TCP")) || bytes.HasPrefix(p, []byte("PROXY UNKNOWN")) || bytes.HasPrefix(p, []byte("\x00\r\nQUIT\n")) {
		return 0, errProxyProtocol
	}
	if !httpguts.IsTokenRune(rune(p[0])) { // such as TLS, whose client would wait in vain
		return 0, http1.ErrNotHTTP
	}
	if length := http1.HeadLength(p[:min(len(p), maxHeaderBytes)], 0); length > 0 {
		return length, nil
	}
	c.setTimeout(c.server.config.HeaderTimeout, wire.LimitRequestHeadTime)
	return readHead(c.client, maxHeaderBytes)
}

// serveRequest takes the results of readRequestHead, and the turn.
func (c *conn) serveRequest(length int, err error) {
	e := new(exchange)
	r := &e.request
	if err == nil {
		*r, err = http1.ParseRequest(c.client.Buffered()[:length])
	}
	invalid, isInvalid := errors.AsType[*http1.Error](err)
	if err != nil && !isInvalid {
		c.close()
		c.turn.Unlock()
		return
	}
	refused := e.start(c, r.Proto, r.Method, r.Target, r.Host)
	if isInvalid {
		c.countIfTooLong(err, wire.LimitRequestHeadSize)
		refused = &refusal{invalid.Status, invalid.Reason}
	}
	if refused == nil {
		refused = e.admit()
	}
	if refused == nil {
		e.uploaded.Store(r.Body.Done())
		e.upload.Add(1)
		if err = c.begin(e); err == nil {
			c.client.Replace(length, string(r.Head))
			c.discards = !c.forwardRequest(e)
			e.upload.Done()
			return
		}
		if !errors.Is(err, net.ErrClosed) { // an answer would keep the client from trying another address
			e.log(http.StatusServiceUnavailable, noAnswer(err).reason)
			c.abort()
		}
	}
	if c.client.Discard(length); refused != nil {
		c.closeDialled()
		c.refuse(e, refused)
	}
	if c.upstream == nil {
		c.setTimeout(idleTimeout, wire.LimitIdleTime)
	}
	e.release()
	c.turn.Unlock()
}

// forwardRequest sends the head at the start of the unread bytes, and then the body. It reports
// whether it has sent all of it.
func (c *conn) forwardRequest(e *exchange) bool {
	head := len(e.request.Head)
	if e.wanted != nil {
		_ = c.client.Forward(c.upstream, head) // readAnswers notices a failure
		head = 0
		select {
		case wanted := <-e.wanted:
			if !wanted {
				return false
			}
		case <-time.After(continueWait):
		}
	}
	err := forwardMessage(c.client, c.upstream, head, e.request.Body, func() { e.uploaded.Store(true) })
	if invalid, ok := errors.AsType[*http1.Error](err); ok {
		c.countIfTooLong(err, wire.LimitRequestHeadSize)
		e.failure.Store(&refusal{invalid.Status, invalid.Reason})
		c.upstream.Close() // readAnswers tells the client
	}
	return err == nil
}

// forwardMessage forwards head unread bytes and the body that follows. It calls complete before it
// sends the last byte.
func forwardMessage(from, to *stream.Conn, head int, body http1.Body, complete func()) error {
	for ; ; head = 0 {
		n, err := body.Scan(from.Buffered()[head:])
		if err != nil {
			return err
		}
		if body.Done() {
			complete()
		}
		if err := from.Forward(to, head+n); err != nil || body.Done() {
			return err
		}
		if err := from.Fill(); err != nil {
			return err
		}
	}
}

// refuse answers in the place of the server. Only a denied request without a body leaves the connection open.
func (c *conn) refuse(e *exchange, refused *refusal) {
	e.log(refused.status, refused.reason)
	r, text := &e.request, refused.text()+"\n"
	head := http1.Head(fmt.Sprintf("HTTP/1.1 %d %s\r\nServer: weir-proxy\r\nContent-Type: text/plain; charset=utf-8\r\n"+
		"X-Content-Type-Options: nosniff\r\nContent-Length: %d\r\n\r\n", refused.status, http.StatusText(refused.status), len(text)))
	if refused.status != http.StatusForbidden || !r.Body.Done() || r.Method == http.MethodConnect ||
		r.Proto != "HTTP/1.1" || r.Connection.Has("close") || c.server.draining.Load() {
		head = head.With("Connection", "close")
		defer c.finish()
	}
	if r.Method == http.MethodHead {
		text = ""
	}
	_ = c.client.Send([]byte(string(head) + text)) // readRequests notices a failure
}
