package k8s

import (
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"k8s.io/client-go/rest"

	"github.com/weirnet/weir/pkg/mesh/meshapi"
)

func TestOnlyAWholeDiscoveryEndsTheKnownPeers(t *testing.T) {
	const withKind, withoutKind = `{"resources": [{"name": "weirpeers"}]}`, `{"resources": [{"name": "weirnodes"}]}`
	for name, c := range map[string]struct {
		discovery string // empty: the group is not found
		hadPeers  bool
		fails     bool
		requests  int64 // until the report
	}{
		"no mesh":                   {discovery: withoutKind, requests: 1},
		"no CRDs yet":               {requests: 1},
		"CRDs without rights":       {discovery: withKind, requests: 2},
		"a leave while it was down": {discovery: withoutKind, hadPeers: true, requests: 1},
		"a server that is starting": {hadPeers: true, fails: true},
		"lost rights":               {discovery: withKind, hadPeers: true, fails: true},
	} {
		t.Run(name, func(t *testing.T) {
			var requests atomic.Int64
			server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				requests.Add(1)
				switch {
				case !strings.HasSuffix(r.URL.Path, meshapi.APIVersion):
					w.WriteHeader(http.StatusForbidden)
				case c.discovery == "":
					w.WriteHeader(http.StatusNotFound)
				default:
					_, _ = io.WriteString(w, c.discovery)
				}
			}))
			defer server.Close()
			client, err := ClientFor(&rest.Config{Host: server.URL})
			require.NoError(t, err)

			ctx, cancel := context.WithCancel(t.Context())
			var watching sync.WaitGroup
			watching.Go(func() {
				client.WatchPeers(ctx, c.hadPeers, func(peers []meshapi.WeirPeer, _ []meshapi.WeirPeerNode, err error) {
					assert.Empty(t, peers)
					assert.Equal(t, c.fails, err != nil, "%v", err)
					cancel()
				})
			})
			watching.Wait()
			if !c.fails {
				assert.Equal(t, c.requests, requests.Load())
			}
		})
	}
}

// GitOps prunes the WeirPeer and the rights, but often keeps the CRDs.
func TestTheSignOfAPeerThatHasLeftCausesNoError(t *testing.T) {
	var lists atomic.Int64
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case strings.HasSuffix(r.URL.Path, meshapi.APIVersion):
			_, _ = io.WriteString(w, `{"resources": [{"name": "weirpeers"}]}`)
		case lists.Add(1) == 1:
			_, _ = io.WriteString(w, `{"kind": "WeirPeerList", "metadata": {"resourceVersion": "1"}, "items": []}`)
		default:
			w.WriteHeader(http.StatusForbidden)
		}
	}))
	defer server.Close()
	client, err := ClientFor(&rest.Config{Host: server.URL})
	require.NoError(t, err)
	client.joined <- struct{}{}

	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	client.WatchPeers(ctx, true, func(_ []meshapi.WeirPeer, _ []meshapi.WeirPeerNode, err error) {
		assert.NoError(t, err)
		if lists.Load() > 1 {
			cancel()
		}
	})
}
