package k8s

import (
	"context"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"k8s.io/client-go/rest"
)

func serve(t *testing.T, handle http.HandlerFunc) *httptest.Server {
	server := httptest.NewUnstartedServer(handle)
	server.EnableHTTP2 = true
	server.StartTLS()
	t.Cleanup(server.Close)
	return server
}

// echo answers with "healthy" and the request's body.
func echo(w http.ResponseWriter, r *http.Request) {
	_, _ = io.Copy(w, io.MultiReader(strings.NewReader("healthy"), r.Body))
}

// cluster is a client that begins with some faulty servers, which are followed by a healthy one.
type cluster struct {
	*servers
	client *http.Client
}

func newCluster(t *testing.T, faulty ...string) cluster {
	healthy := serve(t, echo)
	list, err := parse(strings.Join(append(faulty, healthy.URL), ", "))
	require.NoError(t, err)
	list.choose(0)
	return cluster{list, &http.Client{Transport: list.wrap(healthy.Client().Transport)}}
}

func (c cluster) ask(ctx context.Context, method, body string) (string, error) {
	req, err := http.NewRequestWithContext(ctx, method, c.urls[0].String(), strings.NewReader(body))
	if err != nil {
		return "", err
	}
	resp, err := c.client.Do(req)
	if err != nil {
		return "", err
	}
	defer func() { _ = resp.Body.Close() }()
	answer, err := io.ReadAll(resp.Body)
	return string(answer), err
}

func (c cluster) requireAnswer(t *testing.T, method, body, want string) {
	t.Helper()
	answer, err := c.ask(t.Context(), method, body)
	require.NoError(t, err)
	require.Equal(t, want, answer)
}

func TestAWriteGoesPastAClosedAndASilentServer(t *testing.T) {
	closed := serve(t, echo)
	closed.Close()
	silent, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer func() { _ = silent.Close() }()

	c := newCluster(t, closed.URL, "https://"+silent.Addr().String())
	c.connectTimeout = 50 * time.Millisecond
	c.requireAnswer(t, http.MethodPost, " object", "healthy object")
}

func TestAWriteThatReachedAServerIsNotRepeated(t *testing.T) {
	var writes atomic.Int32
	crashing := serve(t, func(http.ResponseWriter, *http.Request) {
		writes.Add(1)
		panic(http.ErrAbortHandler)
	})
	c := newCluster(t, crashing.URL)

	_, err := c.ask(t.Context(), http.MethodPost, " object")
	require.Error(t, err)
	require.EqualValues(t, 1, writes.Load())
	c.requireAnswer(t, http.MethodGet, "", "healthy")
}

func TestAServerWithoutItsStoreIsLeftWithItsWatches(t *testing.T) {
	c := newCluster(t, serve(t, func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/watch" {
			http.Error(w, "etcd is away", http.StatusGatewayTimeout)
			return
		}
		w.(http.Flusher).Flush()
		<-r.Context().Done()
	}).URL)
	watch, err := c.client.Get(c.urls[0].String() + "/watch")
	require.NoError(t, err)
	defer func() { _ = watch.Body.Close() }()

	c.requireAnswer(t, http.MethodGet, "", "etcd is away\n")
	c.requireAnswer(t, http.MethodGet, "", "healthy")
	_, err = io.ReadAll(watch.Body)
	require.Error(t, err, "the watch has ended")
}

func TestAReadyServerIsKeptWhenARequestFails(t *testing.T) {
	c := newCluster(t, serve(t, func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/readyz" {
			http.Error(w, "the webhook is down", http.StatusInternalServerError)
		}
	}).URL)
	for range 2 {
		c.requireAnswer(t, http.MethodGet, "", "the webhook is down\n")
	}
}

func TestOnlyADeadlineCountsAgainstAHangingServer(t *testing.T) {
	c := newCluster(t, serve(t, func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() }).URL)
	hanging := c.chosen()

	cancelled, cancel := context.WithCancel(t.Context())
	cancel()
	_, err := c.ask(cancelled, http.MethodGet, "")
	require.ErrorIs(t, err, context.Canceled)
	require.Same(t, hanging, c.chosen())

	limited, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
	defer cancel()
	_, err = c.ask(limited, http.MethodGet, "")
	require.ErrorIs(t, err, context.DeadlineExceeded)
	c.requireAnswer(t, http.MethodGet, "", "healthy")
}

func TestWrongAddressesAreRefusedByName(t *testing.T) {
	for _, wrong := range []string{"192.0.2.2:6443", "http://192.0.2.2", "https://192.0.2.2/api", "https://:6443", ""} {
		err := ConfigureFailover(&rest.Config{}, "https://192.0.2.1:6443,"+wrong)
		require.ErrorContains(t, err, `"`+wrong+`" cannot be one of several`)
	}
}
