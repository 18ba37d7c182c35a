package transport

import (
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestRunningCallsAreLimited(t *testing.T) {
	var h http.Handler
	served := 0
	h = limitCalls(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		served++
		h.ServeHTTP(w, r) // another call, while this one runs
	}), 3)
	for _, want := range []int{3, 6} {
		w, r := httptest.NewRecorder(), httptest.NewRequest("POST", "/", nil)
		r.Header.Set("Content-Type", "application/json")
		h.ServeHTTP(w, r)
		require.Equal(t, want, served)
		require.Contains(t, w.Body.String(), "resource_exhausted")
	}
}
