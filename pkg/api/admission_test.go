package api

import (
	"context"
	"log/slog"
	"net/http"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/api/v1"
	"github.com/weirnet/weir/api/v1/gen"
)

func TestRequestsBeyondTheLimitGet429AndBlockNoOtherOperation(t *testing.T) {
	entered, release := make(chan struct{}, 3), make(chan struct{})
	status := &fakeStatus{status: func(context.Context) gen.Status { entered <- struct{}{}; <-release; return gen.Status{} }}
	var refused atomic.Int32
	s := startServer(t, Sources{Status: status}, func(c *Config) {
		c.Parallel, c.OnRefused = 2, func(string) { refused.Add(1) }
	})
	var running sync.WaitGroup
	for range 2 {
		running.Go(func() { s.ask("GET", "/v1/healthz", nil) })
		<-entered
	}
	resp, e := s.ask("GET", "/v1/healthz", nil)
	require.Equal(t, []any{http.StatusTooManyRequests, "1", "busy"}, []any{resp.StatusCode, resp.Header.Get("Retry-After"), e.Code})
	require.Contains(t, e.Next, "requests-in-parallel")
	resp, _ = s.ask("GET", "/v1/config", nil)
	require.Equal(t, http.StatusOK, resp.StatusCode)

	close(release)
	running.Wait()
	resp, _ = s.ask("GET", "/v1/healthz", nil)
	require.Equal(t, http.StatusOK, resp.StatusCode)
	require.EqualValues(t, 1, refused.Load())
}

func TestARequestWithALargeBodyCountsAsMany(t *testing.T) {
	a := &admission{limit: DefaultParallel, log: slog.New(slog.DiscardHandler), running: map[string]int{}}
	var leave func()
	for range 16 {
		var err error
		leave, err = a.enter("PUT /v1/policy", maxPolicyBody)
		require.NoError(t, err)
	}
	_, err := a.enter("PUT /v1/policy", maxPolicyBody)
	require.Equal(t, v1.CodeBusy, v1.CodeOf(err))
	leave()
	_, err = a.enter("PUT /v1/policy", maxPolicyBody)
	require.NoError(t, err)
}
