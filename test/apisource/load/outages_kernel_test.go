package load

import (
	"net"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/cilium/ebpf"
	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/weirnet/weir/cli/lab"
	"github.com/weirnet/weir/pkg/maps/lbmap"
	"github.com/weirnet/weir/pkg/testutils/testmode"
	"github.com/weirnet/weir/test/box"
)

// The steps share one cluster, because an API server is slow to start.
func TestAnAgentFollowsItsAPIServerThroughOutagesAndAFullDisk(t *testing.T) {
	c, dataDir := startCluster(t), t.TempDir()
	require.NoError(t, unix.Mount("tmpfs", dataDir, "tmpfs", 0, "size=2m,mode=700"))
	t.Cleanup(func() { require.NoError(t, unix.Unmount(dataDir, unix.MNT_DETACH)) })
	c.grow(t, 200, false)
	n := c.startNode(t, "", "--data-dir="+dataDir, "--backend-entries=200000")
	backends, err := ebpf.LoadPinnedMap(filepath.Join(n.Record.BPFRoot, "maps", lbmap.BackendsName), nil)
	require.NoError(t, err)
	require.EqualValues(t, 200000, backends.MaxEntries())
	require.NoError(t, backends.Close())
	n.changeVerdict()
	n.allowAll()
	n.changeBackend()

	lists := c.listsOfWorkloads()
	require.Len(t, lists, 3)
	n.connections.Range(func(conn, _ any) bool { return conn.(net.Conn).Close() == nil })
	t.Log("after a cut connection, a backend is in force in", n.changeBackend())
	if testmode.Long() {
		n.paused.Lock()
		time.Sleep(35 * time.Second)
		n.paused.Unlock()
		t.Log("after a pause, a backend is in force in", n.changeBackend())
	}
	require.Equal(t, lists, c.listsOfWorkloads())

	filler := filepath.Join(dataDir, "filler")
	require.ErrorIs(t, os.WriteFile(filler, make([]byte, 2<<20), 0o600), unix.ENOSPC)
	c.must(t, http.MethodPost, strings.TrimSuffix(localPolicy, "/server"), "{metadata: {name: vault}, spec: {podSelector: {matchLabels: {app: vault}}}}")
	n.changeBackend()
	n.changeVerdict()
	c.must(t, http.MethodPost, nodes, remoteNode(7))
	n.Eventually("a new Node has its route", func() bool { return strings.Contains(box.Sh(t, n.Node(), "ip route"), "via "+nodeAddress(7).String()) })
	c.must(t, http.MethodPost, "/api/v1/namespaces/default/pods", "{metadata: {name: vault, labels: {app: vault}}, spec: {nodeName: box, containers: [{name: c, image: i}]}}")
	vault, err := n.PreparePod(lab.Pod{Namespace: "default", Name: "vault"})
	require.NoError(t, err)
	require.NoError(t, n.Attach(t.Context(), vault))

	require.NoError(t, os.Remove(filler))
	n.Eventually("the new policy is stored", func() bool {
		stored, err := filepath.Glob(filepath.Join(dataDir, "sources", "vault.*.yaml"))
		require.NoError(t, err)
		return len(stored) == 1
	})
	n.changeVerdict()
}

var listCounter = regexp.MustCompile(`(?m)^apiserver_request_total\{code="200".*resource="(?:pods|services|endpointslices)",scope="cluster",subresource="",verb="LIST".*$`)

// listsOfWorkloads returns the API server's counters of whole lists. Those of Namespaces and Nodes
// would include the lookups of one name.
func (c *cluster) listsOfWorkloads() []string {
	_, metrics := c.api.Do(http.MethodGet, "/metrics", "")
	return listCounter.FindAllString(metrics, -1)
}
