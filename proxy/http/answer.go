package http

import (
	"cmp"
	"errors"
	"io"
	"net/http"
	"syscall"

	"github.com/weirnet/weir/pkg/proxy/wire"
	"github.com/weirnet/weir/proxy/http/http1"
	"github.com/weirnet/weir/proxy/stream"
)

// readAnswers reads an HTTP/1 server until it ends, or until the connection is parked.
func (c *conn) readAnswers() {
	for resume := c.readAnswers; ; {
		err := c.upstream.Await(resume)
		if errors.Is(err, stream.ErrParked) {
			return
		}
		if err == nil && !skipEmptyLines(c.upstream) {
			continue
		}
		if errors.Is(err, io.EOF) && c.unfinished != nil {
			c.halfCloseDuring(c.unfinished)
		}
		c.unfinished = nil

		e := c.nextExchange()
		if e == nil {
			return
		}
		open := c.forwardAnswer(e)
		if !open {
			c.finish()
		} else if e.tunnel != nil {
			c.openTunnel(e)
		} else if skipEmptyLines(c.upstream) {
			open = false
			c.dropUpstream(e)
		}
		if !e.uploaded.Load() {
			c.unfinished = e
		}
		e.releaseBody(false)
		e.release()
		c.turn.Unlock()
		if !open {
			return
		}
		if t := c.tunnel.Load(); t != nil {
			t.Run(stream.Server)
			return
		}
	}
}

// halfCloseDuring passes on the half-close of a server, which may still be reading the upload.
func (c *conn) halfCloseDuring(e *exchange) {
	c.client.CloseWrite()
	e.releaseBody(false)
	e.upload.Wait()
}

// forwardAnswer forwards the interim answers and the final one. It reports whether the connection goes on.
func (c *conn) forwardAnswer(e *exchange) bool {
	silent := len(c.upstream.Buffered()) == 0
	answer, length, err := c.readFinalHead(e)
	switch failure := e.failure.Load(); {
	case err == nil:
	case c.ctx.Err() != nil:
		e.log(http.StatusServiceUnavailable, clientLeft)
		return false
	case failure == nil && silent: // clients that see the same try again, or try another server
		if e.log(http.StatusServiceUnavailable, "the server closed the connection"); errors.Is(err, syscall.ECONNRESET) {
			c.abort()
		} else if errors.Is(err, io.EOF) {
			c.halfCloseDuring(e)
		}
		return false
	default:
		c.countIfTooLong(err, wire.LimitAnswerHeadSize)
		c.refuse(e, cmp.Or(failure, noAnswer(err)))
		return false
	}
	isLast := e.isLast || c.server.draining.Load() || e.restricted && answer.Status >= 300 && !e.uploaded.Load()
	if answer.Tunnel {
		if e.tunnel, isLast = e.newTunnel(&answer), false; e.tunnel == nil {
			c.refuse(e, &refusal{http.StatusBadGateway, "the server switched to a protocol that was not requested"})
			return false
		}
	}
	if isLast {
		head := answer.Head.With("Connection", "close")
		c.upstream.Replace(length, string(head))
		length = len(head)
	}
	e.releaseBody(answer.Status < 300)
	e.log(answer.Status, "")
	switch err = forwardMessage(c.upstream, c.client, length, answer.Body, func() {}); {
	case errors.Is(err, io.EOF):
		c.halfCloseDuring(e)
	case err != nil:
		c.countIfTooLong(err, wire.LimitAnswerHeadSize)
		c.abort()
	case isLast && answer.Status < 300:
		e.upload.Wait()
	}
	return err == nil && !isLast
}

// readFinalHead forwards interim answers. The head that it returns is at the start of the unread bytes.
func (c *conn) readFinalHead(e *exchange) (answer http1.Response, length int, err error) {
	for {
		if length, err = readHead(c.upstream, maxAnswerHead); err == nil {
			answer, err = http1.ParseResponse(c.upstream.Buffered()[:length], e.request.Method)
		}
		if err != nil || answer.Status >= http.StatusOK || answer.Tunnel {
			return answer, length, err
		}
		if answer.Status == http.StatusContinue {
			e.releaseBody(true)
		}
		if err = c.upstream.Forward(c.client, length); err != nil {
			return answer, length, err
		}
	}
}
