//go:build soak

package mesh

import (
	"fmt"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/mesh/meshapi"
	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/test/kube/apiserver"
)

// twins are two clusters with one backend each of shop/front, which is global and exported. The clients are in east.
type twins struct {
	*mesh
	east, west *cluster
	near, far  *pod // in east and in west

	balanced  client // a pod, at the cluster IPs
	kubeProxy client // an outside host, at the node ports
	imported  client // the pod, at the addresses of the ServiceImport
}

func TestServicesFailOverAsWithKubeProxy(t *testing.T) {
	for _, mode := range []mode{native, tunnel, encrypted} {
		t.Run(string(mode), func(t *testing.T) {
			w := startTwins(t, mode)
			steps := []step{
				{"a peer that has not joined back is the last resort", w.oneSided},
				{"the annotations choose the backends", w.annotations},
				{"the path to the peer breaks", w.pathBreaks},
				{"the peer's API server is away", w.serverAway},
				{"the peer refuses the token", w.tokenRefused},
				{"the operator is down, and comes back while the peer is dead", w.operatorDown},
				{"the peer's etcd is restored", w.etcdRestored},
				{"a backend outside the ranges is refused", w.foreignBackend},
				{"a rejected write stops nothing else", w.rejectedWrite},
				{"nothing is written while nothing changes", w.quiet},
				{"after a leave nothing remains", w.nothingRemains},
			}
			for _, step := range steps { // each ends with both backends in use
				if !t.Run(step.name, step.run) {
					return
				}
			}
		})
	}
}

func startTwins(t *testing.T, mode mode) *twins {
	env := testutils.Kernel(t, slices.Concat(needs(), apiserver.Needs("kube-proxy", "iptables"))...)
	w := &twins{mesh: startMesh(t, env, options{mode: mode}, "east", "west")}
	w.east, w.west = w.clusters[0], w.clusters[1]
	w.near = w.east.run(0, "shop/front", "app=front")
	w.far = w.west.run(0, "shop/front", "app=front")
	web := w.east.run(0, "shop/web", "app=web")

	node := w.east.specs[0]
	proxy := w.east.api.KubeProxy(string(w.east.nodes[0].Node()), node.Name, apiserver.IPTables)
	apiserver.Run(t, proxy, filepath.Join(t.TempDir(), "kube-proxy.log"))

	for _, c := range w.clusters {
		c.installMCS()
		c.apply(frontExport)
	}
	w.west.serveFront(w.far)
	w.balanced = clientOf("Weir", web.Netns, 80, w.east.serveFront(w.near).Spec.ClusterIPs...)
	w.kubeProxy = clientOf("kube-proxy", w.Record.Hosts[0].Netns, 30080, node.Uplink[0].String(), node.Uplink[1].String())
	w.imported = client{name: "the ServiceImport", from: web.Netns}
	return w
}

// await waits until all clients get their answers from just these pods.
func (w *twins) await(t *testing.T, want ...*pod) {
	t.Helper()
	for _, c := range []client{w.balanced, w.kubeProxy, w.imported} {
		c.await(t, want...)
	}
}

// stays gives a wrong change the time to arrive.
func (w *twins) stays(t *testing.T, want ...*pod) {
	t.Helper()
	time.Sleep(3 * time.Second)
	w.await(t, want...)
}

// lastResort checks that the peer's backend serves only while the local one is not ready.
func (w *twins) lastResort(t *testing.T) {
	t.Helper()
	w.await(t, w.near)
	w.east.setBackend(w.near, false)
	w.await(t, w.far)
	w.east.setBackend(w.near, true)
	w.await(t, w.near)
}

func (w *twins) oneSided(t *testing.T) {
	w.east.addPeer(w.west)
	eventually(t, func() error {
		if list := w.agentServices(t); !strings.Contains(list, "shop/front@west") {
			return fmt.Errorf("the peer's backend is missing: %s", list)
		}
		return nil
	})
	w.imported = clientOf(w.imported.name, w.imported.from, 80, w.east.awaitImport("east").Spec.IPs...)
	w.stays(t, w.near)

	w.join(w.east, w.west)
	w.east.awaitImport("east", "west")
	w.await(t, w.near, w.far)
}

func (w *twins) agentServices(t *testing.T) string {
	out, err := w.weir("--socket", w.east.nodes[0].Socket(), "service", "list", "-o", "json")
	require.NoError(t, err, out)
	return out
}

func (w *twins) annotations(t *testing.T) {
	global := []client{w.balanced, w.kubeProxy}
	await := func(want ...*pod) {
		t.Helper()
		for _, c := range global {
			c.await(t, want...)
		}
	}

	w.west.annotateFront("shared", "false")
	await(w.near)
	w.west.annotateFront("shared", "true")
	await(w.near, w.far)

	w.east.annotateFront("affinity", "local")
	await(w.near)
	w.east.setBackend(w.near, false)
	await(w.far)
	w.east.setBackend(w.near, true)
	await(w.near)

	w.east.annotateFront("affinity", "remote")
	w.balanced.await(t, w.far)
	w.kubeProxy.await(t, w.near, w.far)
	w.west.setBackend(w.far, false)
	w.await(t, w.near)

	w.west.setBackend(w.far, true)
	w.east.annotateFront("affinity", "none")
	w.await(t, w.near, w.far)
}

func (w *twins) pathBreaks(t *testing.T) {
	w.east.awaitProbe(w.west, meshapi.Answering)
	w.cut(w.east, w.west)
	begin := time.Now()
	for _, c := range []client{w.balanced, w.kubeProxy, w.imported} {
		c.await(t, w.near)
		t.Log(c.name, "avoids the peer after", time.Since(begin).Round(100*time.Millisecond))
	}

	w.heal()
	w.await(t, w.near, w.far)
}

// openToFar returns a check of a TCP connection that has reached the peer's backend through a client.
func (w *twins) openToFar(t *testing.T, c client) (check func()) {
	for range 100 {
		conn, err := c.from.Dial(t.Context(), "tcp", c.to[0].String())
		require.NoError(t, err)
		t.Cleanup(func() { _ = conn.Close() })

		answer := func() string {
			id, err := exchange(conn, "somebody", patience)
			require.NoError(t, err, c.name)
			return id
		}
		if answer() == w.far.id {
			return func() { assert.Equal(t, w.far.id, answer()) }
		}
	}
	require.FailNow(t, "no connection has reached the peer", c.name)
	return nil
}

func (w *twins) serverAway(t *testing.T) {
	open := []func(){w.openToFar(t, w.balanced), w.openToFar(t, w.kubeProxy)}
	w.west.api.Stop()
	w.lastResort(t)

	// These have only the copies.
	w.east.stopOperator()
	w.east.startOperator()
	w.east.restartAgent(0)
	w.stays(t, w.near)
	w.lastResort(t)
	for _, check := range open {
		check()
	}

	w.west.api.Resume()
	w.await(t, w.near, w.far)
}

func (w *twins) tokenRefused(t *testing.T) {
	w.west.delete("/api/v1/namespaces/kube-system/serviceaccounts/reader-east")
	w.lastResort(t)
	w.east.addPeer(w.west)
	w.await(t, w.near, w.far)
}

func (w *twins) operatorDown(t *testing.T) {
	w.east.awaitProbe(w.west, meshapi.Answering)
	w.east.stopOperator()
	w.stays(t, w.near, w.far)

	w.cut(w.east, w.west)
	w.cutAPI(w.east, w.west)
	w.east.startOperator()
	w.east.awaitProbe(w.west, meshapi.Silent)
	w.await(t, w.near)

	w.heal()
	w.await(t, w.near, w.far)
	assert.Equal(t, w.imported.to[0].Addr().String(), w.east.awaitImport("east", "west").Spec.IPs[0], "the import has a new address")
}

func (w *twins) etcdRestored(t *testing.T) {
	w.west.api.Stop()
	snapshot := w.west.api.Snapshot()
	w.west.api.Resume()
	w.west.setBackend(w.far, false)
	w.await(t, w.near)

	w.west.api.Stop()
	w.west.api.Restore(snapshot)
	w.west.api.Resume()
	w.await(t, w.near, w.far)
}

func (w *twins) awaitStatus(t *testing.T, part string, present bool) {
	t.Helper()
	eventually(t, func() error {
		if status := asJSON(w.east.peer(w.west).Status); strings.Contains(status, part) != present {
			return fmt.Errorf("the status is %s", status)
		}
		return nil
	})
}

func (w *twins) foreignBackend(t *testing.T) {
	local := w.east.run(0, "shop/vault", "app=vault")
	path := w.west.apply(fmt.Sprintf(`{apiVersion: discovery.k8s.io/v1, kind: EndpointSlice, addressType: IPv4,
  metadata: {name: stray, namespace: shop, labels: {kubernetes.io/service-name: front}},
  ports: [{name: tcp, port: %d}], endpoints: [{addresses: [%q]}]}`, port, local.Addresses[0]))[0]
	w.awaitStatus(t, "shop/stray", true)
	w.stays(t, w.near, w.far)
	assert.Empty(t, local.callers())

	w.west.delete(path)
	w.awaitStatus(t, "shop/stray", false)
}

func (w *twins) rejectedWrite(t *testing.T) {
	w.east.apply("{apiVersion: v1, kind: Namespace, metadata: {name: full}}")
	quota := w.east.apply("{apiVersion: v1, kind: ResourceQuota, metadata: {name: none, namespace: full}, spec: {hard: {services: 0}}}")[0]
	w.east.do(http.MethodPatch, quota+"/status", "status: {hard: {services: 0}, used: {services: 0}}")
	w.west.apply(`{apiVersion: v1, kind: Namespace, metadata: {name: full}}
---
{apiVersion: v1, kind: Service, metadata: {name: front, namespace: full}, spec: {ports: [{port: 80}]}}
---
` + strings.Replace(frontExport, "shop", "full", 1))
	w.awaitStatus(t, "exceeded quota", true)
	w.pathBreaks(t)

	w.east.delete(quota)
	w.awaitStatus(t, "exceeded quota", false)
}

// quiet also counts the writes that would change nothing.
func (w *twins) quiet(t *testing.T) {
	writes := func() (lines []string) {
		for line := range strings.Lines(w.east.do(http.MethodGet, "/metrics", "")) {
			ours := strings.Contains(line, `resource="service`) || strings.Contains(line, `resource="endpointslices"`)
			write := strings.Contains(line, `verb="P`) || strings.Contains(line, `verb="DELETE"`)
			if strings.HasPrefix(line, "apiserver_request_total") && ours && write {
				lines = append(lines, line)
			}
		}
		return lines
	}

	time.Sleep(3 * time.Second)
	before := writes()
	require.NotEmpty(t, before)
	w.west.annotateFront("unrelated", "true") // it causes a new plan
	time.Sleep(3 * time.Second)
	assert.Equal(t, before, writes())
}

func (w *twins) nothingRemains(t *testing.T) {
	w.leave(w.east, w.west)
	w.imported.await(t, w.near)

	w.west.delete("/apis/multicluster.x-k8s.io/v1beta1/namespaces/full/serviceexports/front")
	for _, c := range w.clusters {
		c.delete(mcsPath + "serviceexports/front")
		c.awaitNoMeshServices()
	}
	w.balanced.await(t, w.near)
	w.kubeProxy.await(t, w.near)
	assert.NotContains(t, w.agentServices(t), "@west")
}

func TestOutsideClientsReachAPeersBackendAsWorld(t *testing.T) {
	for _, mode := range []mode{native, tunnel} {
		t.Run(string(mode), func(t *testing.T) {
			o := options{mode: mode, agentFlags: []string{"--kube-proxy-replacement=full"}}
			m := startMesh(t, testutils.Kernel(t, needs()...), o, "east", "west")
			east, west := m.clusters[0], m.clusters[1]
			near, far := east.run(0, "shop/front", "app=front"), west.run(0, "shop/front", "app=front")
			east.serveFront(near)
			west.serveFront(far)
			m.join(east, west)

			outside := clientOf("the node port", m.Record.Hosts[0].Netns, 30080, east.specs[0].Uplink[0].String())
			outside.await(t, near, far)

			failure := &pod{} // it has no answer
			west.apply(admits("front", "fromEntities: [cluster-mesh]"))
			outside.await(t, near, failure)
			west.apply(admits("front", "fromEntities: [world]"))
			outside.await(t, near, far)
		})
	}
}
