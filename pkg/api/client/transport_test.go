package client

import (
	"bytes"
	"context"
	"io"
	"net"
	"net/http"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/api/v1"
)

// serveHandler returns the socket on which a handler answers until the test ends.
func serveHandler(t *testing.T, handler http.HandlerFunc) string {
	path := filepath.Join(t.TempDir(), "s")
	l, err := net.Listen("unix", path)
	require.NoError(t, err)
	server := &http.Server{Handler: handler}
	go server.Serve(l)
	t.Cleanup(func() { server.Close() })
	return path
}

// send sends a request with a body of that size to a handler.
func send(ctx context.Context, t *testing.T, size int, handler http.HandlerFunc) *http.Response {
	path := serveHandler(t, handler)
	r, err := http.NewRequestWithContext(ctx, http.MethodPut, "http://localhost/", bytes.NewReader(make([]byte, size)))
	require.NoError(t, err)
	resp, err := transport{socket: path}.Do(r)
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

func TestOnlyAPatientClientKeepsItsConnectionAndItOutlivesARestart(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, "s")
	var connections atomic.Int32
	serve := func() *http.Server {
		l, err := net.Listen("unix", path)
		require.NoError(t, err)
		server := &http.Server{
			ConnContext: func(ctx context.Context, _ net.Conn) context.Context { connections.Add(1); return ctx },
			Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
				w.Header().Set(v1.VersionHeader, v1.Version)
				w.Write(append([]byte(`{"mtu":1400}`), bytes.Repeat([]byte(" "), 64<<10)...)) // the decoder does not read the end
			}),
		}
		go server.Serve(l)
		t.Cleanup(func() { server.Close() })
		return server
	}
	askThrice := func(c *Client) (newConnections int) {
		for range 3 {
			conf, err := c.Config(t.Context())
			require.NoError(t, err)
			require.Equal(t, 1400, conf.Mtu)
		}
		return int(connections.Swap(0))
	}
	first, plain := serve(), New(path, "test")
	patient := plain.Patient(dir, time.Minute)
	require.Equal(t, 3, askThrice(plain))
	require.Equal(t, 1, askThrice(patient))
	require.NoError(t, first.Close())
	serve()
	require.Equal(t, 1, askThrice(patient))
}
