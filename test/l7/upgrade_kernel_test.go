package l7

import (
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/test/box"
)

func TestUpgrade(t *testing.T) {
	env := testutils.Kernel(t)
	t.Run("from the last release", func(t *testing.T) { upgradeBothProcesses(t, env, box.LastRelease(t)) })
}

func (w *world) upgrade(t *testing.T) {
	require.NoError(t, w.n1.KillAgent())
	w.n1.Write("rules.yaml", rules)
	w.n1.Record.Agent, w.n1.Record.Plugin = box.Binary(t, "weir-agent"), box.Binary(t, "weir-cni")
	require.NoError(t, w.n1.StartReady(box.WaitReady))
	w.n1.InForce(2)
}

func upgradeBothProcesses(t *testing.T, env *testutils.Env, commit string) {
	w := startNode(t, env.BPFRoot, box.FormerBinaries(t, commit), rules)
	eventually(t, func() error { return http1.once(w.client.Netns, at(w.near, 0, portBoth), "ok") })
	w.lookUp(t, w.near.Addresses[0], w.outside.Addresses[0], "ok")
	long := w.webSocket(t)
	underLoad(t, 200, func() {
		w.upgrade(t)
		until(t, "the new proxy takes over", func() bool { return strings.Contains(w.proxyLog(), "took over") })
	}, append(w.newConnections(), long)...)
	require.NoError(t, long(0, "ok"))
	require.NoError(t, http1.once(w.client.Netns, netip.AddrPortFrom(w.outside.Addresses[0], portNamed), "any"))
}

// webSocket is a loop for underLoad on one long connection. A forbidden word tries to open
// another. A slow run replaces the connection before the old proxy's drain time is over.
func (w *world) webSocket(t *testing.T) func(int, string) error {
	to := at(w.near, 0, portBoth)
	c, opened := connect(t, w.client.Netns, "tcp", to), time.Now()
	ws, err := openWebSocket(c, "ok")
	require.NoError(t, err)
	return func(_ int, word string) (err error) {
		if word != "ok" {
			return webSockets.once(w.client.Netns, to, word)
		}
		renew(c)
		if _, err = ping(ws); err == nil && time.Since(opened) > 5*time.Minute {
			c.Close()
			c, opened = connect(t, w.client.Netns, "tcp", to), time.Now()
			ws, err = openWebSocket(c, "ok")
		}
		return err
	}
}
