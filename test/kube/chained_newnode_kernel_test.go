//go:build kube

package kube

import (
	"fmt"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/cli/lab"
	"github.com/weirnet/weir/pkg/source/objects"
)

// newNodeWorkloads has the clients, and three pods that wait for node3. Only friend may call the two of app=db.
// The pod open has no policy and tolerates all taints, so it shows that the probes reach the node while it is held.
const newNodeWorkloads = `
{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {name: db},
  spec: {podSelector: {matchLabels: {app: db}}, ingress: [{from: [{podSelector: {matchLabels: {app: friend}}}]}]}}
---
{apiVersion: v1, kind: Pod, metadata: {name: friend, labels: {app: friend}}, spec: {nodeName: node1, containers: [{name: c, image: IMAGE}]}}
---
{apiVersion: v1, kind: Pod, metadata: {name: guest, labels: {app: guest}}, spec: {nodeName: node2, containers: [{name: c, image: IMAGE}]}}
---
{apiVersion: v1, kind: Pod, metadata: {name: open, labels: {app: open}}, spec: {tolerations: [{operator: Exists}], SERVER}}
---
{apiVersion: apps/v1, kind: Deployment, metadata: {name: db}, spec: {selector: {matchLabels: {of: deployment}},
  template: {metadata: {labels: {app: db, of: deployment}}, spec: {SERVER}}}}
---
{apiVersion: apps/v1, kind: DaemonSet, metadata: {name: db}, spec: {selector: {matchLabels: {of: daemonset}},
  template: {metadata: {labels: {app: db, of: daemonset}}, spec: {SERVER}}}}`

// The third node gets Weir's image late, as from a slow registry, so the other plugin is ready long before the agent.
func TestChainedNewNodeLetsNoProbePass(t *testing.T) {
	c := startCluster(t, "ipv4", true, extras{network: "flannel", stays: true})
	c.addNode()
	c.must(`helm install weir install/chart -n kube-system --set chained.enabled=true,chained.mode=enforce,image.pullPolicy=Never
		for part in daemonset/weir deployment/weir-operator; do kubectl -n kube-system rollout status $part; done`)
	server := `nodeSelector: {kubernetes.io/hostname: node3}, terminationGracePeriodSeconds: 1,
  containers: [{name: c, image: IMAGE, command: [/agnhost, porter], env: [{name: SERVE_PORT_80, value: hello}]}]`
	c.Apply(strings.ReplaceAll(strings.ReplaceAll(newNodeWorkloads, "SERVER", server), "IMAGE", `"`+agnhost+`"`))
	c.must(awaitPods + "friend guest")
	c.eventually("bin/weir status --live")

	// The probes go to the first addresses of the next pod CIDR from before the node exists.
	var addrs []string
	for i := 2; i <= 5; i++ {
		addrs = append(addrs, fmt.Sprint("10.244.2.", i))
	}
	friend, guest := c.probe("friend", c.nodes[0], addrs), c.probe("guest", c.nodes[1], addrs)

	c.images = "LICENSE" // no archive
	c.addNode()
	c.must("kubectl wait --for=condition=Ready --timeout=4m node/node3; " + awaitPods + "open")
	guest.awaitPasses(t, c.podAddrs("open")[0], 100)
	assert.Empty(t, c.podAddrs("db"), "the pods wait")
	out, err := c.try("bin/weir status --live")
	assert.Error(t, err)
	assert.Contains(t, strings.Join(strings.Fields(out), " "), "kubectl taint node node3 "+objects.AutoscalerTaint+"-")

	c.must(fmt.Sprintf(`ctr -a "$(readlink %q/run)/containerd/containerd.sock" -n k8s.io images import --local build/weir-image.tar`, c.nodes[2].dir))
	c.eventually(`[ "$(kubectl get pods -l app=db --field-selector status.phase=Running -o name | wc -l)" = 2 ]`)
	servers := c.podAddrs("db")
	require.Subset(t, addrs, servers)
	for _, addr := range servers {
		friend.awaitPasses(t, addr, 100)
	}
	for _, addr := range servers {
		denied, allowed := guest.count(addr), friend.count(addr)
		t.Logf("%s: %d of the denied client's %d probes passed, and %d of the allowed client's %d", addr, denied.passed, denied.sent, allowed.passed, allowed.sent)
		assert.Zero(t, denied.passed, addr)
	}

	c.eventually("bin/weir status --live")
	c.must("helm uninstall weir -n kube-system")
	assert.NotContains(t, c.must("kubectl get nodes -o jsonpath='{.items[*].metadata}{.items[*].spec}'"), "weir")
}

func (c *cluster) podAddrs(app string) []string {
	return strings.Fields(c.must("kubectl get pods -l app=" + app + " -o jsonpath='{.items[*].status.podIP}'"))
}

type probeCount struct{ sent, passed int }

// probes counts the TCP handshakes of a client by address.
type probes struct {
	mu     sync.Mutex
	counts map[string]probeCount
}

func (p *probes) count(addr string) probeCount {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.counts[addr]
}

func (p *probes) awaitPasses(t *testing.T, addr string, want int) {
	t.Helper()
	require.Eventually(t, func() bool { return p.count(addr).passed >= want }, patience, time.Second, "probes pass to %s", addr)
}

func (p *probes) send(from lab.Netns, addr string) {
	err := from.Do(func() error {
		conn, err := net.DialTimeout("tcp", addr+":80", time.Second)
		if err == nil {
			_ = conn.Close() // the handshake has passed
		}
		return err
	})

	p.mu.Lock()
	defer p.mu.Unlock()
	count := p.counts[addr]
	count.sent++
	if err == nil {
		count.passed++
	}
	p.counts[addr] = count
}

// probe lets the pod of an app connect to each address ten times a second, until the test ends.
func (c *cluster) probe(app string, n *node, addrs []string) *probes {
	from := lab.Netns(strings.TrimSpace(c.must(fmt.Sprintf(
		`for ns in %q/run/netns/*; do if nsenter --net=$ns ip -br address | grep -qF ' %s/'; then echo $ns; fi; done`, n.dir, c.podAddrs(app)[0]))))
	require.NotEmpty(c.t, from)

	p := &probes{counts: map[string]probeCount{}}
	ctx := c.t.Context() // it ends before the cleanup
	var running sync.WaitGroup
	c.t.Cleanup(running.Wait)
	running.Go(func() {
		for ; ctx.Err() == nil; time.Sleep(100 * time.Millisecond) {
			for _, addr := range addrs {
				running.Go(func() { p.send(from, addr) })
			}
		}
	})
	return p
}
