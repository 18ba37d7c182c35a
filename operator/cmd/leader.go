package cmd

import (
	"context"
	"errors"
	"io"
	"net/http"
	"sync/atomic"
	"time"

	"k8s.io/client-go/tools/leaderelection"
	"k8s.io/client-go/tools/leaderelection/resourcelock"
)

const (
	takeAfter  = 15 * time.Second
	writeFor   = 10 * time.Second
	renewEvery = 2 * time.Second
)

// ErrFenced is the error of a write by a replica that does not lead.
var ErrFenced = errors.New("this replica is not the leader, so it may not write")

// Election is one candidate.
type Election struct {
	Lock resourcelock.Interface // its client must not be behind the fence

	until atomic.Pointer[time.Time] // the end of the right to write
}

// left returns how long this replica may still write.
func (e *Election) left() time.Duration {
	if until := e.until.Load(); until != nil {
		return time.Until(*until)
	}
	return 0
}

// Run runs work whenever this replica leads, until ctx ends. It then gives up the Lease.
func (e *Election) Run(ctx context.Context, work func(context.Context)) error {
	for ctx.Err() == nil {
		terms := make(chan context.Context, 1)
		elector, err := leaderelection.NewLeaderElector(leaderelection.LeaderElectionConfig{
			Lock: timedLock{e.Lock, e}, LeaseDuration: takeAfter, RenewDeadline: writeFor, RetryPeriod: renewEvery, ReleaseOnCancel: true,
			Callbacks: leaderelection.LeaderCallbacks{
				OnStartedLeading: func(term context.Context) { terms <- term },
				OnStoppedLeading: func() {},
			},
		})
		if err != nil {
			return err
		}
		ended := make(chan struct{})
		go func() { elector.Run(ctx); close(ended) }()
		select {
		case term := <-terms:
			work(term)
			<-ended
		case <-ended:
		}
	}
	return nil
}

// timedLock moves the end of the right to write with each write of the Lease.
type timedLock struct {
	resourcelock.Interface
	election *Election
}

func (l timedLock) Create(ctx context.Context, r resourcelock.LeaderElectionRecord) error {
	return l.write(ctx, r, l.Interface.Create)
}

func (l timedLock) Update(ctx context.Context, r resourcelock.LeaderElectionRecord) error {
	return l.write(ctx, r, l.Interface.Update)
}

func (l timedLock) write(ctx context.Context, r resourcelock.LeaderElectionRecord, write func(context.Context, resourcelock.LeaderElectionRecord) error) error {
	if r.HolderIdentity != l.Identity() { // the Lease is given up
		l.election.until.Store(nil)
		return write(ctx, r)
	}
	until := time.Now().Add(writeFor)
	err := write(ctx, r)
	if err == nil {
		l.election.until.Store(&until)
	}
	return err
}

// Fence wraps a transport. It refuses writes unless this replica leads, and cancels a write
// that is still on its way when the term would end.
func (e *Election) Fence(next http.RoundTripper) http.RoundTripper { return fence{e, next} }

type fence struct {
	*Election
	next http.RoundTripper
}

func (f fence) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.Method == http.MethodGet {
		return f.next.RoundTrip(r)
	}
	left := f.left()
	if left <= 0 {
		if r.Body != nil {
			r.Body.Close()
		}
		return nil, ErrFenced
	}
	ctx, cancel := context.WithTimeout(r.Context(), left)
	answer, err := f.next.RoundTrip(r.WithContext(ctx))
	if err != nil {
		cancel()
		return nil, err
	}
	answer.Body = body{answer.Body, cancel}
	return answer, nil
}

type body struct {
	io.ReadCloser
	cancel func()
}

func (b body) Close() error {
	defer b.cancel()
	return b.ReadCloser.Close()
}
