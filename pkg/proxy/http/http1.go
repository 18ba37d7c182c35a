package http

import (
	"bufio"
	"context"
	"errors"
	"io"
	"math"
	"net/http"
	"os"
	"slices"
	"sync"
	"time"

	"golang.org/x/net/http/httpguts"
)

const (
	continueWait = time.Second            // for a server that ignores Expect: 100-continue
	uploadWait   = 50 * time.Millisecond  // for the end of an upload whose answer is complete
	watchAfter   = 100 * time.Millisecond // of idleness, until a goroutine waits for the server's close
)

var (
	readers = sync.Pool{New: func() any { return bufio.NewReader(nil) }}
	writers = sync.Pool{New: func() any { return bufio.NewWriter(nil) }}

	repeatable = []string{http.MethodGet, http.MethodHead, http.MethodOptions, http.MethodTrace}
)

// roundTrip1 sends an HTTP/1 request from the calling goroutine; http.Transport would pass it
// through two more. The caller must close the body of the answer before the next call.
func (c *conn) roundTrip1(r *http.Request) (answer *http.Response, err error) {
	server := c.idle.take()
	reused := server != nil
	if !reused {
		if server, err = c.dial(r.Context()); err != nil {
			return nil, err
		}
	}
	e := &exchange{upstream: server, idle: &c.idle, limit: io.LimitedReader{R: server, N: maxAnswerHead}, in: readers.Get().(*bufio.Reader)}
	e.in.Reset(&e.limit)
	e.keep = context.AfterFunc(r.Context(), func() { server.Close() })
	if answer, err = e.run(r); err == nil {
		return answer, nil
	}
	e.Close()
	if reused && e.limit.N == maxAnswerHead && r.Body == nil && slices.Contains(repeatable, r.Method) {
		return c.roundTrip1(r) // the server closed the idle connection at this moment
	}
	return nil, err
}

// exchange is one request on a connection to the server. It is also the body of the answer,
// and after status 101 the connection itself.
type exchange struct {
	*upstream
	idle  *idle
	limit io.LimitedReader // of the answer's head
	in    *bufio.Reader
	keep  func() bool // false if the client has left, which closes the connection

	body                io.Reader
	uploaded            chan bool // whether the whole request was sent; nil without a body
	keepAlive, complete bool      // of the answer
}

func (e *exchange) run(r *http.Request) (*http.Response, error) {
	upload, _ := r.Body.(*body)
	if upload != nil {
		e.startUpload(r, upload)
	} else if err := e.send(r); err != nil {
		return nil, err
	}
	for {
		answer, err := http.ReadResponse(e.in, r)
		if err != nil {
			upload.decide(false)
			return nil, err
		}
		switch status := answer.StatusCode; {
		case status == http.StatusSwitchingProtocols:
			e.body = e.in
			e.keep() // the client of a tunnel may close its half
		case status == http.StatusContinue:
			upload.decide(true)
			continue
		case status/100 == 1:
			continue
		default:
			e.body, e.keepAlive = answer.Body, !answer.Close && !r.Close
		}
		upload.decide(e.keepAlive)
		e.limit.N, answer.Body = math.MaxInt64, e
		return answer, nil
	}
}

// startUpload sends a request in the background, because the server may answer before its end.
func (e *exchange) startUpload(r *http.Request, upload *body) {
	if httpguts.HeaderValuesContainsToken(r.Header["Expect"], "100-continue") {
		upload.wanted = make(chan bool, 1)
	}
	e.uploaded = make(chan bool, 1)
	go func() {
		e.uploaded <- e.send(r) == nil
		if upload.broken.Load() {
			e.upstream.Close() // the server would wait for the rest
		}
	}()
}

func (e *exchange) send(r *http.Request) error {
	out := writers.Get().(*bufio.Writer)
	defer writers.Put(out)
	out.Reset(unbuffered{e.upstream})
	if err := r.Write(out); err != nil {
		return err
	}
	return out.Flush()
}

// unbuffered makes a bufio.Writer pass on each part of a body at once.
type unbuffered struct{ io.Writer }

func (u unbuffered) ReadFrom(r io.Reader) (int64, error) { return io.Copy(u.Writer, r) }

func (e *exchange) Read(p []byte) (int, error) {
	n, err := e.body.Read(p)
	e.complete = err == io.EOF
	return n, err
}

// Close keeps the connection only if exactly one whole request and one whole answer have passed.
func (e *exchange) Close() error {
	if !e.keep() || !e.keepAlive || !e.complete || e.in.Buffered() > 0 || !e.sentAll() {
		return e.upstream.Close()
	}
	readers.Put(e.in)
	e.idle.put(e.upstream)
	return nil
}

func (e *exchange) sentAll() bool {
	if e.uploaded == nil {
		return true
	}
	select {
	case all := <-e.uploaded:
		return all
	case <-time.After(uploadWait):
		return false
	}
}

// idle holds the connection to the server between two requests.
type idle struct {
	server  *upstream
	timer   *time.Timer // starts watch
	watched sync.WaitGroup
}

func (i *idle) put(server *upstream) {
	i.server = server
	i.watched.Add(1)
	if i.timer == nil {
		i.timer = time.AfterFunc(watchAfter, i.watch)
	} else {
		i.timer.Reset(watchAfter)
	}
}

// watch ends both connections when the server closes, or when it sends without a request.
func (i *idle) watch() {
	defer i.watched.Done()
	if _, err := i.server.Read(make([]byte, 1)); !errors.Is(err, os.ErrDeadlineExceeded) {
		i.server.client.dismiss()
		i.server.Close()
	}
}

// take returns the connection, or nil if there is none that can carry a request.
func (i *idle) take() *upstream {
	server := i.server
	if server == nil {
		return nil
	}
	if i.timer.Stop() {
		i.watched.Done()
	} else {
		_ = server.SetReadDeadline(time.Unix(1, 0)) // these fail only if watch has closed it
		i.watched.Wait()
		_ = server.SetReadDeadline(time.Time{})
	}
	if i.server = nil; !server.Silent() {
		server.Close()
		return nil
	}
	return server
}
