package k8s

import (
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

const (
	claims = "/apis/weir.net/v1alpha1/weirclaims"
	events = "/api/v1/namespaces/shop/events"
	lease  = "/apis/coordination.k8s.io/v1/namespaces/kube-system/leases/weir"
)

// overloadedServer gives the same answer to all requests.
type overloadedServer struct {
	status     int
	retryAfter string
	requests   int
}

func (s *overloadedServer) RoundTrip(*http.Request) (*http.Response, error) {
	s.requests++
	return &http.Response{StatusCode: s.status, Header: http.Header{"Retry-After": {s.retryAfter}}, Body: http.NoBody}, nil
}

// isSent makes a request, and reports whether it has reached the server.
func isSent(t *testing.T, client http.RoundTripper, method, url string) bool {
	resp, err := client.RoundTrip(httptest.NewRequestWithContext(t.Context(), method, url, nil))
	require.NoError(t, err)
	require.NoError(t, resp.Body.Close())
	return WasSent(resp)
}

func TestRequestsPauseAsTheServerAsks(t *testing.T) {
	for _, c := range []struct {
		name, method string
		server       overloadedServer
		want         int // requests that reach the server, of 600 in a minute
	}{
		{"a write waits as long as asked", http.MethodPost, overloadedServer{status: 429, retryAfter: "20"}, 3},
		{"the pauses of writes grow", http.MethodPost, overloadedServer{status: 429, retryAfter: "1"}, 6},
		{"they grow without the header too", http.MethodPost, overloadedServer{status: 429}, 6},
		{"a read only waits as asked", http.MethodGet, overloadedServer{status: 429, retryAfter: "10"}, 6},
		{"an unavailable server may ask too", http.MethodPut, overloadedServer{status: 503, retryAfter: "20"}, 3},
		{"an endless pause is cut short", http.MethodGet, overloadedServer{status: 429, retryAfter: "99999999999"}, 1},
		{"another failure causes no pause", http.MethodPost, overloadedServer{status: 500}, 600},
	} {
		synctest.Test(t, func(t *testing.T) {
			client := new(Pauses).Wrap(&c.server)
			for range 600 {
				isSent(t, client, c.method, claims)
				time.Sleep(100 * time.Millisecond)
			}
			require.Equal(t, c.want, c.server.requests, c.name)
		})
	}
}

func TestAPauseHoldsBackOnlyItsOwnRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client := new(Pauses).Wrap(&overloadedServer{status: 429, retryAfter: "20"})
		require.True(t, isSent(t, client, http.MethodPost, events))
		require.False(t, isSent(t, client, http.MethodPost, "/api/v1/namespaces/other/events"))

		require.True(t, isSent(t, client, http.MethodPost, claims), "another resource")
		require.True(t, isSent(t, client, http.MethodPost, "https://other"+events), "another server")
		require.True(t, isSent(t, client, http.MethodGet, events), "a read")
		require.True(t, isSent(t, client, http.MethodGet, events+"?watch=true"), "a watch")
		for range 2 {
			require.True(t, isSent(t, client, http.MethodPut, lease), "the leader's Lease")
		}
	})
}

func TestASuccessResetsTheBackoff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &overloadedServer{}
		client := new(Pauses).Wrap(s)
		for _, s.status = range []int{429, 429, 429, 201, 429} {
			time.Sleep(time.Minute)
			require.True(t, isSent(t, client, http.MethodPost, claims))
		}

		time.Sleep(2 * firstPause)
		require.True(t, isSent(t, client, http.MethodPost, claims))
	})
}

func FuzzResourceOf(f *testing.F) {
	for _, path := range []string{claims, events, lease, "/apis/cilium.io", "/readyz"} {
		f.Add(path)
	}
	f.Fuzz(func(t *testing.T, path string) { require.Contains(t, path, resourceOf(path)) })
}
