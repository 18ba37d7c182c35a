package client

import (
	"bytes"
	"context"
	"io"
	"net"
	"net/http"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

// send sends a request with a body of that size to a handler.
func send(ctx context.Context, t *testing.T, size int, handler http.HandlerFunc) *http.Response {
	path := filepath.Join(t.TempDir(), "s")
	l, err := net.Listen("unix", path)
	require.NoError(t, err)
	server := &http.Server{Handler: handler}
	go server.Serve(l)
	t.Cleanup(func() { server.Close() })
	r, err := http.NewRequestWithContext(ctx, http.MethodPut, "http://localhost/", bytes.NewReader(make([]byte, size)))
	require.NoError(t, err)
	resp, err := transport(path).Do(r)
	require.NoError(t, err)
	t.Cleanup(func() { resp.Body.Close() })
	return resp
}

func TestARefusalArrivesBeforeTheEndOfTheRequest(t *testing.T) {
	resp := send(t.Context(), t, 16<<20, func(w http.ResponseWriter, _ *http.Request) {
		http.Error(w, "too large", http.StatusRequestEntityTooLarge)
	})
	text, err := io.ReadAll(resp.Body)
	require.NoError(t, err)
	require.Equal(t, "too large\n", string(text))
}

func TestACancelledStreamEndsOnBothSides(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan struct{})
	resp := send(ctx, t, 0, func(w http.ResponseWriter, r *http.Request) {
		w.(http.Flusher).Flush()
		<-r.Context().Done()
		close(ended)
	})
	cancel()
	_, err := io.ReadAll(resp.Body)
	require.ErrorIs(t, err, context.Canceled)
	<-ended
}
