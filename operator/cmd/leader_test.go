package cmd

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"k8s.io/client-go/tools/leaderelection/resourcelock"
)

type server struct {
	sync.Mutex
	lease   resourcelock.LeaderElectionRecord
	version int
	writers []string // without repetitions
}

// replica has work that writes ten times a second, and goes on for a minute after its term.
type replica struct {
	*server
	election Election
	id       string
	read     int         // the version of the Lease that it knows
	cut      atomic.Bool // from the Lease
	refused  atomic.Int32
}

func (r *replica) Identity() string   { return r.id }
func (r *replica) Describe() string   { return r.id }
func (r *replica) RecordEvent(string) {}
func (r *replica) leads() bool        { return r.election.left() > 0 }

func (r *replica) Get(context.Context) (*resourcelock.LeaderElectionRecord, []byte, error) {
	if r.cut.Load() {
		return nil, nil, errors.New("cut off")
	}
	r.Lock()
	defer r.Unlock()
	r.read = r.version
	return new(r.lease), fmt.Append(nil, r.version), nil
}

func (r *replica) Create(ctx context.Context, l resourcelock.LeaderElectionRecord) error {
	return r.Update(ctx, l)
}

func (r *replica) Update(_ context.Context, l resourcelock.LeaderElectionRecord) error {
	r.Lock()
	defer r.Unlock()
	if r.cut.Load() || r.read != r.version {
		return errors.New("cut off, or a conflict")
	}
	r.version++
	r.lease, r.read = l, r.version
	return nil
}

func (r *replica) RoundTrip(*http.Request) (*http.Response, error) {
	r.Lock()
	defer r.Unlock()
	if n := len(r.writers); n == 0 || r.writers[n-1] != r.id {
		r.writers = append(r.writers, r.id)
	}
	return &http.Response{Body: http.NoBody}, nil
}

func (r *replica) work(ctx context.Context) {
	for late := 0; late < 600; time.Sleep(100 * time.Millisecond) {
		if answer, err := r.election.Fence(r).RoundTrip(httptest.NewRequest(http.MethodPut, "/", nil)); err == nil {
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
			r.election.Lock, r.id = r, id
			ctx, stop := context.WithCancel(t.Context())
			all.Go(func() { r.election.Run(ctx, r.work) })
			time.Sleep(time.Minute)
			return r, stop
		}
		a, stopA := start("a")
		b, stopB := start("b")
		require.True(t, a.leads() && !b.leads())
		a.cut.Store(true)
		time.Sleep(writeFor)
		require.False(t, a.leads() || b.leads())
		time.Sleep(takeAfter)
		require.True(t, b.leads())
		a.cut.Store(false)
		time.Sleep(2 * time.Minute)
		stopA()
		stopB()
		all.Wait()
		require.Equal(t, []string{"a", "b"}, s.writers)
		require.Greater(t, a.refused.Load(), int32(500))
		require.Empty(t, s.lease.HolderIdentity, "the Lease is given up at the end")
	})
}
