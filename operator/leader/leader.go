package leader

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net/http"
	"sync/atomic"
	"time"

	coordinationv1 "k8s.io/api/coordination/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/weirnet/weir/pkg/k8s"
)

const (
	takeAfter  = 15 * time.Second
	writeFor   = 10 * time.Second
	renewEvery = 2 * time.Second
)

// ErrFenced is the error of a write by a replica that does not lead.
var ErrFenced = errors.New("this replica is not the leader, so it may not write")

// Leases is the part of a k8s.Resource that an election needs.
type Leases interface {
	Get(ctx context.Context, name string) (coordinationv1.Lease, error)
	Create(context.Context, coordinationv1.Lease) (coordinationv1.Lease, error)
	Update(context.Context, coordinationv1.Lease) (coordinationv1.Lease, error)
}

// Election is one candidate. All fields are required.
type Election struct {
	Leases   Leases // must not be behind the fence
	Name, ID string // of the Lease, and of this process
	Logger   *slog.Logger

	until atomic.Pointer[time.Time] // the end of the right to write
	seen  string                    // resource version of the Lease
	since time.Time                 // when it was first seen
}

// left returns how long this replica may still write.
func (e *Election) left() time.Duration {
	if until := e.until.Load(); until != nil {
		return time.Until(*until)
	}
	return 0
}

// Leads reports whether this replica may write.
func (e *Election) Leads() bool { return e.left() > 0 }

// Run runs work whenever this replica leads, until ctx ends. It then gives up the Lease.
func (e *Election) Run(ctx context.Context, work func(context.Context)) {
	for ctx.Err() == nil {
		if e.renew(ctx, writeFor, e.ID) {
			e.lead(ctx, work)
		}
		pause(ctx, renewEvery)
	}
}

func (e *Election) lead(ctx context.Context, work func(context.Context)) {
	e.Logger.Info("leading", "id", e.ID)
	term, end := context.WithCancel(ctx)
	ended := make(chan struct{})
	go func() { work(term); close(ended) }()
	for pause(ctx, renewEvery) && e.Leads() {
		e.renew(ctx, e.left(), e.ID)
	}
	e.until.Store(nil)
	end()
	e.Logger.Info("not leading any more", "id", e.ID)
	<-ended
	if ctx.Err() != nil {
		e.renew(context.WithoutCancel(ctx), renewEvery, "")
	}
}

// renew writes holder into the Lease, unless another replica holds it, and reports success.
func (e *Election) renew(ctx context.Context, limit time.Duration, holder string) bool {
	call, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	begun, write := time.Now(), e.Leases.Update
	lease, err := e.Leases.Get(call, e.Name)
	if lease.ResourceVersion != e.seen && (err == nil || k8s.NotFound(err)) {
		e.seen, e.since = lease.ResourceVersion, time.Now()
	}
	// The holder of a Lease that was deleted may not have noticed yet.
	taken := !e.since.IsZero()
	if k8s.NotFound(err) {
		lease.Name, write, err = e.Name, e.Leases.Create, nil
		lease.APIVersion, lease.Kind = coordinationv1.SchemeGroupVersion.String(), "Lease"
	} else if now := lease.Spec.HolderIdentity; err == nil {
		taken = now != nil && *now != "" && *now != e.ID
	}
	if err == nil && taken && (holder == "" || time.Since(e.since) < takeAfter) {
		return false
	}
	if err == nil {
		lease.Spec = coordinationv1.LeaseSpec{HolderIdentity: &holder, LeaseDurationSeconds: new(int32(takeAfter.Seconds())), RenewTime: new(metav1.NowMicro())}
		_, err = write(call, lease)
	}
	if err == nil && holder != "" {
		e.until.Store(new(begun.Add(writeFor)))
	} else if k8s.IgnoreRace(err) != nil && ctx.Err() == nil {
		e.Logger.Warn("cannot write the Lease of the leader", "error", err)
	}
	return err == nil
}

func pause(ctx context.Context, d time.Duration) bool {
	select {
	case <-ctx.Done():
	case <-time.After(d):
	}
	return ctx.Err() == nil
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
