package ipam

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"path"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"
	"k8s.io/client-go/rest"

	"github.com/weirnet/weir/pkg/k8s"
)

// start returns an allocator whose caches have the items, and a count of its lists and writes. ServiceCIDRs are not counted.
func start(t *testing.T, items map[string]string) (*Allocator, *atomic.Int32) {
	var requests atomic.Int32
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		resource, query := path.Base(r.URL.Path), r.URL.Query()
		if query.Has("watch") {
			<-r.Context().Done()
			return
		}
		if resource != "servicecidrs" && !query.Has("fieldSelector") {
			requests.Add(1)
		}
		w.Header().Set("Content-Type", "application/json")
		_, _ = fmt.Fprintf(w, `{"apiVersion":"v1","kind":"NodeList","metadata":{"resourceVersion":"1"},"items":[%s]}`, items[resource]) // only Nodes need their kind
	}))
	t.Cleanup(s.Close)
	client, err := k8s.ClientFor(&rest.Config{Host: s.URL})
	require.NoError(t, err)

	var group sync.WaitGroup
	t.Cleanup(group.Wait)
	c := client.Caches(t.Context(), &group)
	a := New(t.Context(), &group, client, c)
	for _, cache := range []interface{ CatchUp(context.Context) error }{a.pools, c.Agents, c.Claims, c.Nodes, c.Slices, c.Identities} {
		require.NoError(t, cache.CatchUp(t.Context()))
	}
	return a, &requests
}

func TestANodeThatKeepsItsProblemCausesNoFurtherList(t *testing.T) {
	const problem = "there is no WeirPool p; create it, or correct the agent's ipam-pool"
	for status, isKept := range map[string]bool{problem: true, "the pool is full": false} {
		a, requests := start(t, map[string]string{"weirnodes": fmt.Sprintf(`{"metadata":{"name":"b"},"spec":{"pool":"p"},"status":{"problem":%q}}`, status)})
		require.NoError(t, a.Sync(t.Context()))

		requests.Store(0)
		a.triedAt = a.triedAt.Add(-retryAfter)
		require.NoError(t, a.Sync(t.Context()))
		require.Equal(t, isKept, requests.Load() == 0, status)
	}
}

func TestAnAgentWithoutAPoolBlocksOnlyItsGrantAndThePrefixOfItsNode(t *testing.T) {
	items := map[string]string{
		"weirpools": `{"metadata":{"name":"p"},"spec":{"ipv4":{"cidrs":["10.1.0.0/16"],"maskSize":24}}}`,
		"nodes":     `{"metadata":{"name":"a"},"spec":{"podCIDRs":["10.1.1.0/24"]}}`,
		"weirnodes": `{"metadata":{"name":"a"},"spec":{"podCIDRs":["0.0.0.0/0"]},"status":{"podCIDRs":["10.1.0.0/24"]}},{"metadata":{"name":"b"},"spec":{"pool":"p"}}`,
	}
	a, _ := start(t, items)
	state, _, err := a.read(t.Context())
	require.NoError(t, err)
	require.Equal(t, "[{b [10.1.2.0/24] [] }]", fmt.Sprint(Plan(state)))
}
