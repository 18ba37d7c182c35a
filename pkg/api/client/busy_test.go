package client

import (
	"context"
	"io"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/api/v1"
)

// busyAgent refuses the first requests, and notes the time and body of each.
type busyAgent struct {
	refusals int
	times    []time.Time
	bodies   []string
}

func (a *busyAgent) Do(r *http.Request) (*http.Response, error) {
	body, err := io.ReadAll(r.Body)
	a.times, a.bodies = append(a.times, time.Now()), append(a.bodies, string(body))
	status, answer := http.StatusOK, "{}"
	if len(a.times) <= a.refusals {
		status, answer = http.StatusTooManyRequests, `{"code": "busy", "text": "too many"}`
	}
	header := http.Header{v1.VersionHeader: {v1.Version}, "Retry-After": {"4"}}
	return &http.Response{StatusCode: status, Header: header, Body: io.NopCloser(strings.NewReader(answer))}, err
}

func TestACallWaitsAsLongAsABusyAgentAsks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, a := New("unused", "test"), &busyAgent{refusals: 3}
		c.api.Client = a
		_, err := c.PutPolicy(t.Context(), "p.yaml", []byte("text"))
		require.NoError(t, err)
		require.Equal(t, []string{"text", "text", "text", "text"}, a.bodies)
		for i := range 3 {
			require.WithinRange(t, a.times[i+1], a.times[i].Add(4*time.Second), a.times[i].Add(6*time.Second))
		}

		a.refusals = 1000
		began := time.Now()
		_, err = c.PutPolicy(t.Context(), "p.yaml", []byte("text"))
		require.Equal(t, v1.CodeBusy, v1.CodeOf(err))
		require.WithinRange(t, time.Now(), began.Add(DefaultTimeout-6*time.Second), began.Add(DefaultTimeout))

		ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
		defer cancel()
		_, err = c.PutPolicy(ctx, "p.yaml", []byte("text"))
		require.Equal(t, v1.CodeBusy, v1.CodeOf(err))
		require.NoError(t, ctx.Err(), "the caller keeps its time for cleaning up")
	})
}
