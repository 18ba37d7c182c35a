package l7

import (
	"fmt"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/cli/lab"
	"github.com/weirnet/weir/pkg/proxy"
	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/pkg/testutils/testmode"
	"github.com/weirnet/weir/test/box"
)

// The HTTP ports of all servers, named after their rules.
const (
	portEgress  uint16 = 8001
	portIngress uint16 = 8002
	portBoth    uint16 = 8003
	portHost    uint16 = 8004 // the ingress rule names the host
	portPlain   uint16 = 8005
	portNamed   uint16 = 8006 // toFQDNs
)

const rules = `
apiVersion: cilium.io/v2
kind: CiliumNetworkPolicy
metadata: {name: client, namespace: t}
spec:
  endpointSelector: {matchLabels: {pod: client}}
  egress:
  - toEntities: [all]
    toPorts:
    - ports: [{port: "8001", protocol: TCP}, {port: "8101", protocol: TCP}, {port: "8003", protocol: TCP}, {port: "8103", protocol: TCP}]
      rules: {http: [{path: "/(ok|egress)/.*"}]}
    - ports: [{port: "53", protocol: ANY}]
      rules: {dns: [{matchPattern: "*.ok.test"}, {matchPattern: "*.other.test"}]}
    - ports: [{port: "8002", protocol: TCP}, {port: "8102", protocol: TCP}, {port: "8005", protocol: TCP}]
  - toFQDNs: [{matchPattern: "*.ok.test"}]
    toPorts: [{ports: [{port: "8006", protocol: TCP}]}]
---
apiVersion: cilium.io/v2
kind: CiliumNetworkPolicy
metadata: {name: servers, namespace: t}
spec:
  endpointSelector: {matchLabels: {role: server}}
  ingress:
  - toPorts:
    - ports: [{port: "8002", protocol: TCP}, {port: "8102", protocol: TCP}, {port: "8003", protocol: TCP}, {port: "8103", protocol: TCP}]
      rules: {http: [{path: "/(ok|ingress)/.*"}]}
    - ports: [{port: "8001", protocol: TCP}, {port: "8101", protocol: TCP}, {port: "8005", protocol: TCP}, {port: "53", protocol: ANY}]
  - fromEntities: [host]
    toPorts:
    - ports: [{port: "8004", protocol: TCP}, {port: "8104", protocol: TCP}]
      rules: {http: [{path: "/(ok|ingress)/.*"}]}
`

// plainRules allow the same ports without HTTP rules.
var plainRules = strings.ReplaceAll(rules, "rules: {http:", "# ")

func service(pod string, ips []netip.Addr) string {
	return fmt.Sprintf(`---
apiVersion: v1
kind: Service
metadata: {name: %s, namespace: t}
spec:
  selector: {pod: %[1]s}
  clusterIPs: [%q, %q]
  ports: [{name: a, port: 8001}, {name: b, port: 8002}, {name: c, port: 8003}, {name: d, port: 53}, {name: e, port: 53, protocol: UDP},
    {name: f, port: 8101}, {name: g, port: 8102}, {name: h, port: 8103}]
`, pod, ips[0], ips[1])
}

func addrs(v4, v6 string) []netip.Addr {
	return []netip.Addr{netip.MustParseAddr(v4), netip.MustParseAddr(v6)}
}

var (
	nearService, farService = addrs("10.96.0.1", "fd00:96::1"), addrs("10.96.0.2", "fd00:96::2")
	translated              = addrs("10.97.0.1", "fd00:97::1") // by the node's netfilter, as kube-proxy does
	nodeCache               = addrs("169.254.20.10", "fd00:20::10")
)

// world is two nodes and an outside host. client and near are on n1, far is on n2. All lists
// of addresses have IPv4 first.
type world struct {
	*box.Cluster
	n1                *box.Box
	client, near, far *lab.AttachedPod
	outside           *lab.AttachedHost
	binary            string // a copy of weir-proxy, which a test may take away
}

// startWorld starts it without policies.
func startWorld(t *testing.T, env *testutils.Env) *world {
	w := &world{binary: filepath.Join(t.TempDir(), "weir-proxy")}
	require.NoError(t, exec.Command("cp", box.Binary(t, "weir-proxy"), w.binary).Run())
	w.Cluster = box.StartCluster(t, box.Options{
		BPFRoot: env.BPFRoot, Hosts: []lab.Host{{Name: "outside", Addresses: addrs("203.0.113.10", "2001:db8::10")}},
		AgentFlags: []string{"--service-cidrs=10.96.0.0/16,fd00:96::/112", "--conntrack-entries=65536", "--proxy=" + w.binary},
		Files:      map[string]string{"pods.yaml": box.PodYAML("t", "client", "", "") + box.PodYAML("t", "near", "role=server", "web=8001") + box.PodYAML("t", "far", "role=server", "")},
	}, lab.NodeSpecs(2), lab.Pod{Namespace: "t", Name: "client", Node: "n1"}, lab.Pod{Namespace: "t", Name: "near", Node: "n1"}, lab.Pod{Namespace: "t", Name: "far", Node: "n2"})
	w.n1, w.client, w.near, w.far, w.outside = w.Boxes[0], w.Record.Pods[0], w.Record.Pods[1], w.Record.Pods[2], w.Record.Hosts[0]
	t.Cleanup(func() {
		if t.Failed() {
			drops, _ := exec.Command(box.Binary(t, "weir"), "--socket", w.n1.Socket(), "bpf", "metrics").CombinedOutput()
			t.Logf("log of the proxy:\n%s\n%s", w.proxyLog(), drops)
		}
	})
	w.n1.Write("services.yaml", service("near", nearService)+service("far", farService))
	sh(t, w.n1.Node(), "ip addr add %s dev lo; ip addr add %s dev lo nodad", nodeCache[0], nodeCache[1])
	for _, ns := range []lab.Netns{w.near.Netns, w.far.Netns, w.outside.Netns, w.n1.Node()} {
		serve(t, ns, portEgress, portIngress, portBoth, portHost, portPlain, portNamed)
		serveGRPC(t, ns, portEgress, portIngress, portBoth, portHost)
	}
	for _, a := range append(nearService[:2:2], farService...) {
		eventually(t, func() error { return http1.once(w.client.Netns, netip.AddrPortFrom(a, portBoth), "ok") })
	}
	return w
}

// apply puts a variant of rules in force.
func (w *world) apply(t *testing.T, text string) {
	t.Helper()
	w.n1.Write("rules.yaml", text)
	w.InForce(2)
	w.awaitProxies(t)
}

func (w *world) awaitProxies(t *testing.T) {
	t.Helper()
	for _, pod := range []*lab.AttachedPod{w.near, w.far} {
		eventually(t, func() error { return http1.once(w.client.Netns, at(pod, 0, portBoth), "ok") })
	}
}

func at(pod *lab.AttachedPod, family int, port uint16) netip.AddrPort {
	return netip.AddrPortFrom(pod.Addresses[family], port)
}

// proxies lists the proxies of n1.
func (w *world) proxies() []int {
	return (&proxy.Process{RunDir: filepath.Join(w.n1.Dir(), "run")}).PIDs()
}

func (w *world) proxyLog() string {
	text, _ := os.ReadFile(filepath.Join(w.n1.Dir(), "run", "proxy.log"))
	return string(text)
}

func (w *world) onlyProxy(t *testing.T) (pid int) {
	t.Helper()
	until(t, "one proxy runs", func() bool {
		pids := append(w.proxies(), 0)
		pid = pids[0]
		return len(pids) == 2
	})
	return pid
}

func (w *world) warnings(t *testing.T) (texts string) {
	if s, err := w.n1.Agent.Status(t.Context()); assert.NoError(t, err) {
		for _, c := range s.Components {
			texts += c.Message + "\n"
		}
	}
	return texts
}

func (w *world) restartAgent(t *testing.T, flags ...string) {
	t.Helper()
	w.n1.Restart(t, flags...)
}

// connect opens a connection until the test ends.
func connect(t testing.TB, from lab.Netns, network string, to netip.AddrPort) net.Conn {
	t.Helper()
	c, err := dial(from, network, to)
	require.NoError(t, err)
	t.Cleanup(func() { c.Close() })
	return c
}

func eventually(t testing.TB, try func() error) {
	t.Helper()
	require.NoError(t, box.Poll(patience, 10*time.Millisecond, try))
}

func until(t testing.TB, what string, holds func() bool) {
	t.Helper()
	require.True(t, box.Soon(patience, 20*time.Millisecond, holds), what)
}

// sh runs a script in a namespace and returns its output. The script must succeed.
func sh(t testing.TB, ns lab.Netns, format string, args ...any) string {
	t.Helper()
	var out []byte
	err := ns.Do(func() (err error) {
		out, err = exec.Command("sh", "-ec", fmt.Sprintf(format, args...)).CombinedOutput()
		return err
	})
	require.NoError(t, err, "%s\n%s", format, out)
	return string(out)
}

// rounds chooses between the usual count and that of WEIR_SOAK.
func rounds(usual, soak int) int {
	if testmode.Long() {
		return soak
	}
	return usual
}
