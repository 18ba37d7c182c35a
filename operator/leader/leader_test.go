package leader

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	coordinationv1 "k8s.io/api/coordination/v1"

	"github.com/weirnet/weir/pkg/testutils/leaks"
)

func TestMain(m *testing.M) { leaks.Check(m) }

type server struct {
	sync.Mutex
	lease   coordinationv1.Lease
	writers []string // without repetitions
}

// replica has work that writes ten times a second, and goes on for a minute after its term.
type replica struct {
	Election
	*server
	cut     atomic.Bool // from the Lease
	refused atomic.Int32
}

func (r *replica) Get(ctx context.Context, _ string) (coordinationv1.Lease, error) {
	if r.cut.Load() {
		<-ctx.Done()
	}
	r.Lock()
	defer r.Unlock()
	return r.lease, ctx.Err()
}

func (r *replica) Create(ctx context.Context, l coordinationv1.Lease) (coordinationv1.Lease, error) {
	return r.Update(ctx, l)
}

func (r *replica) Update(_ context.Context, l coordinationv1.Lease) (coordinationv1.Lease, error) {
	r.Lock()
	defer r.Unlock()
	if l.ResourceVersion != r.lease.ResourceVersion {
		return l, errors.New("conflict")
	}
	l.ResourceVersion += "1"
	r.lease = l
	return l, nil
}

func (r *replica) RoundTrip(*http.Request) (*http.Response, error) {
	r.Lock()
	defer r.Unlock()
	if n := len(r.writers); n == 0 || r.writers[n-1] != r.ID {
		r.writers = append(r.writers, r.ID)
	}
	return &http.Response{Body: http.NoBody}, nil
}

func (r *replica) work(ctx context.Context) {
	for late := 0; late < 600; time.Sleep(100 * time.Millisecond) {
		if answer, err := r.Fence(r).RoundTrip(httptest.NewRequest(http.MethodPut, "/", nil)); err == nil {
			answer.Body.Close()
		} else {
			r.refused.Add(1)
		}
		if ctx.Err() != nil {
			late++
		}
	}
}

func TestT3_ALeaderThatHangsWritesNothingAfterItsFence(t *testing.T) {
	synctest.Test(t, func(t *testing.T) { // the clock is a fake
		s := &server{}
		var all sync.WaitGroup
		start := func(id string) (*replica, func()) {
			r := &replica{server: s}
			r.Leases, r.ID, r.Logger = r, id, slog.New(slog.DiscardHandler)
			ctx, stop := context.WithCancel(t.Context())
			all.Go(func() { r.Run(ctx, r.work) })
			time.Sleep(time.Minute)
			return r, stop
		}
		a, stopA := start("a")
		b, stopB := start("b")
		require.True(t, a.Leads() && !b.Leads())
		a.cut.Store(true)
		time.Sleep(writeFor)
		require.False(t, a.Leads() || b.Leads())
		time.Sleep(takeAfter)
		require.True(t, b.Leads())
		a.cut.Store(false)
		time.Sleep(2 * time.Minute)
		stopA()
		stopB()
		all.Wait()
		require.Equal(t, []string{"a", "b"}, s.writers)
		require.Greater(t, a.refused.Load(), int32(500))
		require.Empty(t, *s.lease.Spec.HolderIdentity, "the Lease is given up at the end")
	})
}
