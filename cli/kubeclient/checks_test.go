package kubeclient

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"k8s.io/client-go/rest"
)

// test/laptop and test/kube make the calls to a real server.
func TestABlockedEvictionHasItsReason(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		assert.Equal(t, "POST /api/v1/namespaces/shop/pods/web/eviction", r.Method+" "+r.URL.Path)
		assert.Contains(t, string(body), `"uid": "42"`)
		w.Header().Set("Content-Type", "application/json")
		w.WriteHeader(http.StatusTooManyRequests)
		_, _ = fmt.Fprint(w, `{"kind": "Status", "status": "Failure", "reason": "TooManyRequests", "message": "the budget forbids it"}`)
	}))
	defer server.Close()
	c := &Client{config: &rest.Config{Host: server.URL}, timeout: DefaultTimeout}
	require.NoError(t, c.setUpTransport())

	err := c.Evict(t.Context(), "shop", "web", "42")
	require.Equal(t, TooManyRequests, ReasonOf(err))
	require.EqualError(t, err, "the API server refuses (TooManyRequests): the budget forbids it")
}
