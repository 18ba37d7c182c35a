package apisource

import (
	"context"
	"io"
	"net/http"
	"path"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/k8s"
	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/test/box"
	"github.com/weirnet/weir/test/kube/apiserver"
)

// stuckProxy stands between n1 and the API server. It can hold back the watches of some resources.
type stuckProxy struct {
	mu    sync.Mutex
	stuck map[string]bool // by resource
	lists map[string]int  // likewise; streaming lists count too
}

// heldBody is the body of a watch. Once its resource is stuck, it delivers nothing, not even its end.
type heldBody struct {
	io.ReadCloser
	ctx     context.Context
	isStuck func() bool
}

func (b heldBody) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	if b.isStuck() {
		<-b.ctx.Done()
		return 0, b.ctx.Err()
	}
	return n, err
}

func (p *stuckProxy) inspect(answer *http.Response) error {
	query, resource := answer.Request.URL.Query(), path.Base(answer.Request.URL.Path)
	p.mu.Lock()
	defer p.mu.Unlock()
	if answer.StatusCode == http.StatusOK && (query.Has("limit") || query.Has("sendInitialEvents")) {
		p.lists[resource]++
	}
	if query.Has("watch") {
		answer.Body = heldBody{answer.Body, answer.Request.Context(), func() bool {
			p.mu.Lock()
			defer p.mu.Unlock()
			return p.stuck[resource]
		}}
	}
	return nil
}

// hold sets the stuck resources. It returns the lists since the last call.
func (p *stuckProxy) hold(stuck map[string]bool) (lists map[string]int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	lists = p.lists
	p.stuck, p.lists = stuck, map[string]int{}
	return lists
}

// useStuckProxy restarts n1 behind a proxy.
func (c *cluster) useStuckProxy() *stuckProxy {
	cfg, err := k8s.Access{Kubeconfig: c.api.Kubeconfig("agent"), Dial: c.api.Dial}.Config()
	require.NoError(c.t, err)
	p := &stuckProxy{lists: map[string]int{}}
	file := c.proxy(c.n1.Node(), cfg, p.inspect)
	c.n1.Record.AgentArgs = append(c.n1.Record.AgentArgs, "--kubeconfig="+file)
	c.crash(c.n1)
	c.awaitCurrent()
	return p
}

func TestChangesApplyBesideSilentWatches(t *testing.T) {
	c := startCluster(t, testutils.Kernel(t, apiserver.Needs("curl")...))
	proxy := c.useStuckProxy()
	server, guarded := c.run(c.n1, "server", "server", ""), c.run(c.n1, "guarded", "guarded", "")
	caller := c.run(c.n2, "caller", "friend", "")
	c.allow("guarded", "friend", "guarded")
	c.awaitPolicy("guarded", true)
	c.awaitOpen("the caller reaches the server", caller, server.Addresses)
	c.awaitOpen("its label admits it", caller, guarded.Addresses)

	proxy.hold(map[string]bool{"networkpolicies": true, "pods": true})
	c.allow("server", "nobody", "server")
	c.patch(pods+"/caller", "metadata: {labels: {role: foe}}")
	for _, a := range append(server.Addresses, guarded.Addresses...) {
		isRefused := func() bool {
			return strings.Count(c.status(), "has fallen silent") == 2 && !reaches(caller, a)
		}
		require.True(t, box.Soon(2*patience, time.Second, isRefused), "%s is still open, or no warning says why it was late:\n%s", a, c.status())
	}

	// The other kinds have had no change for longer than a watch may be silent.
	require.Equal(t, map[string]int{"networkpolicies": 1, "pods": 1}, proxy.hold(nil))
	require.Equal(t, 2, strings.Count(c.status(), "kubernetes-unread"), c.status())

	c.delete(policies + "/server")
	c.patch(pods+"/caller", "metadata: {labels: {role: friend}}")
	c.awaitCurrent()
	c.awaitOpen("the policy is gone", caller, server.Addresses)
	c.awaitOpen("the label is back", caller, guarded.Addresses)
}
