package ui

import (
	"bytes"
	"context"
	"crypto/rand"
	"fmt"
	"io"
	"net/http"
	"sync"
	"time"
)

const (
	// nextHeader holds the token with which the page asks for the following lines. Each token works once, so a
	// lost answer makes the page start again, and leaves no unnoticed gap.
	nextHeader = "Weir-Next"

	minPoll     = 500 * time.Millisecond // spares the login proxy, which checks each request
	maxPoll     = 3 * time.Second        // far below the time limits of proxies
	feedExpiry  = 15 * time.Second       // after the last poll
	maxFeeds    = 50                     // half of the calls that a relay serves
	feedBacklog = 2000                   // lines; then the agents wait, and report what they lose
)

// followFunc writes each flow of a request as one line, in one call of Write, until the request's context ends.
// Before that it calls subscribed.
type followFunc func(r *http.Request, subscribed func(), lines io.Writer) error

// polls serves a stream of flows as a series of short answers. They pass a proxy that buffers whole answers or ends
// idle ones, and each of them passes the login again.
type polls struct {
	follow followFunc
	slots  chan struct{} // one for each running feed

	mu sync.Mutex
	// All polls of a table must reach the process that holds its feed, so the UI in a cluster has only one replica.
	waiting map[string]*feed // by token; a feed is absent while a poll reads it
}

// feed is the stream of one table of flows.
type feed struct {
	ctx   context.Context
	stop  context.CancelCauseFunc
	lines chan []byte
}

func newPolls(follow followFunc) *polls {
	return &polls{follow: follow, slots: make(chan struct{}, maxFeeds), waiting: map[string]*feed{}}
}

func (p *polls) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	token := r.FormValue("next")
	if token == "" {
		p.start(w, r)
		return
	}

	f := p.take(token)
	if f == nil {
		http.Error(w, "The stream of flows was interrupted; connecting again.", http.StatusGone)
		return
	}
	lines := f.collect(r.Context())
	if r.Context().Err() != nil {
		f.stop(nil) // the table was closed
		return
	}

	// Without a token, the page knows that the stream has ended.
	if f.ctx.Err() == nil || len(f.lines) > 0 {
		w.Header().Set(nextHeader, p.park(f))
	}
	reply(w, "application/x-ndjson", lines, nil)
}

// start answers with the first token, once the source has accepted the request.
func (p *polls) start(w http.ResponseWriter, r *http.Request) {
	select {
	case p.slots <- struct{}{}:
	default:
		http.Error(w, fmt.Sprintf("%d tables of flows are open already; this one starts when another closes.", maxFeeds), http.StatusTooManyRequests)
		return
	}

	f := &feed{lines: make(chan []byte, feedBacklog)}
	f.ctx, f.stop = context.WithCancelCause(context.Background())
	subscribed := make(chan struct{})
	request := r.Clone(f.ctx)
	go func() {
		defer func() { <-p.slots }()
		f.stop(p.follow(request, func() { close(subscribed) }, f))
	}()

	ctx, cancel := context.WithTimeout(r.Context(), callTimeout)
	defer cancel()
	select {
	case <-subscribed:
		w.Header().Set(nextHeader, p.park(f))
		reply(w, "application/x-ndjson", nil, nil)
	case <-f.ctx.Done():
		reply(w, "", nil, context.Cause(f.ctx))
	case <-ctx.Done():
		f.stop(nil)
		http.Error(w, "The relay does not answer; connecting again.", http.StatusGatewayTimeout)
	}
}

// park keeps a feed for the next poll, and returns its token.
func (p *polls) park(f *feed) string {
	token := rand.Text()
	p.mu.Lock()
	defer p.mu.Unlock()
	p.waiting[token] = f

	time.AfterFunc(feedExpiry, func() {
		if abandoned := p.take(token); abandoned != nil {
			abandoned.stop(nil)
		}
	})
	return token
}

func (p *polls) take(token string) *feed {
	p.mu.Lock()
	defer p.mu.Unlock()
	f := p.waiting[token]
	delete(p.waiting, token)
	return f
}

// Write queues one line.
func (f *feed) Write(line []byte) (int, error) {
	select {
	case f.lines <- bytes.Clone(line):
		return len(line), nil
	case <-f.ctx.Done():
		return 0, f.ctx.Err()
	}
}

// collect returns the lines of one poll. It ends after minPoll if it has some, and at once if it has feedBacklog.
func (f *feed) collect(ctx context.Context) (lines []byte) {
	earliest := time.Now().Add(minPoll)
	due := time.NewTimer(maxPoll)
	defer due.Stop()

	for count := range feedBacklog {
		select {
		case line := <-f.lines:
			lines = append(lines, line...)
			if count == 0 {
				due.Reset(time.Until(earliest))
			}
		case <-due.C:
			return lines
		case <-ctx.Done():
			return lines
		}
	}
	return lines
}
