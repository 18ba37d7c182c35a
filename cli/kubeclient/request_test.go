package kubeclient

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"k8s.io/client-go/rest"
	clientcmdapi "k8s.io/client-go/tools/clientcmd/api"
)

func clientOf(t *testing.T, config rest.Config, timeout time.Duration, handler http.HandlerFunc) *Client {
	server := httptest.NewServer(handler)
	t.Cleanup(server.Close)

	config.Host = server.URL + config.Host
	c := &Client{config: &config, timeout: timeout}
	require.NoError(t, c.setUpTransport())
	return c
}

func TestARequestIsRepeatedWhileTheServerAsksForThat(t *testing.T) {
	var attempts atomic.Int32
	c := clientOf(t, rest.Config{}, DefaultTimeout, func(w http.ResponseWriter, _ *http.Request) {
		if attempts.Add(1) <= 3 {
			w.Header().Set("Retry-After", "0")
			w.WriteHeader(http.StatusTooManyRequests)
			return
		}
		_, _ = fmt.Fprint(w, `{"items": [{"metadata": {"name": "n1"}}]}`)
	})

	nodes, err := c.Nodes(t.Context())
	require.NoError(t, err)
	require.Equal(t, []Node{{Name: "n1"}}, nodes)
}

func TestALoginMayTakeLongerThanARequest(t *testing.T) {
	const credential = `{"apiVersion": "client.authentication.k8s.io/v1", "kind": "ExecCredential", "status": {"token": "fresh"}}`
	login := &clientcmdapi.ExecConfig{
		APIVersion:      "client.authentication.k8s.io/v1",
		Command:         "sh",
		Args:            []string{"-c", "sleep 3; echo '" + credential + "'"},
		InteractiveMode: clientcmdapi.NeverExecInteractiveMode,
	}
	c := clientOf(t, rest.Config{ExecProvider: login}, 2900*time.Millisecond, func(w http.ResponseWriter, r *http.Request) {
		_, _ = fmt.Fprintf(w, "%q", r.Header.Get("Authorization"))
	})

	var sent string
	require.NoError(t, c.Get(t.Context(), "/version", &sent))
	require.Equal(t, "Bearer fresh", sent)
}

func TestRequestsKeepThePathOfAProxy(t *testing.T) {
	c := clientOf(t, rest.Config{Host: "/k8s/clusters/c-1"}, DefaultTimeout, func(w http.ResponseWriter, r *http.Request) {
		_, _ = fmt.Fprintf(w, "%q", r.URL.Path)
	})

	var path string
	require.NoError(t, c.Get(t.Context(), "/version", &path))
	require.Equal(t, "/k8s/clusters/c-1/version", path)

	address, _ := c.Server()
	require.Equal(t, c.config.Host, address)
}
