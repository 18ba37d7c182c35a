package cluster

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/cli/lab"
	"github.com/weirnet/weir/pkg/node/routingmode"
	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/test/box"
	"github.com/weirnet/weir/test/kube/apiserver"
)

const agentsDaemonSet = `{apiVersion: apps/v1, kind: DaemonSet, metadata: {name: weir}, spec: {selector: {matchLabels: {a: b}},
  template: {metadata: {labels: {a: b}}, spec: {containers: [{name: agent, image: weir}]}}}}`

// modePair is a pair with an API server that has the chart's objects for routing: auto.
type modePair struct {
	pair
	kubectl   string
	installed time.Time
}

func TestRoutingAutoKeepsOneModeForAllNodes(t *testing.T) {
	env := testutils.Kernel(t, append(apiserver.Needs(), tools...)...)
	c := box.StartCluster(t, box.Options{BPFRoot: env.BPFRoot, Kube: true, Idle: true,
		AgentFlags: []string{"--routing=auto", "--cni-exclusive", "--node-check=200ms"},
		Files:      map[string]string{"pods.yaml": sharedPod("a", "a") + sharedPod("b", "b")}}, lab.NodeSpecs(2))
	p := &modePair{
		pair:    pair{Cluster: c, n1: c.Boxes[0], n2: c.Boxes[1]},
		kubectl: fmt.Sprintf("%s --kubeconfig=%s --cache-dir=%s -n kube-system", apiserver.Program("kubectl"), c.Kubeconfig(), t.TempDir()),
	}

	step := func(name string, run func(*testing.T)) {
		if !t.Run(name, run) {
			t.FailNow() // each step builds on the last
		}
	}
	p.newClusterGetsTheTunnel(t)
	step("the device of a replaced plugin goes after its last pod", p.leftoverIsRemoved)
	step("a named mode holds when the setting is auto again", p.namedModeHolds)
	step("a new node guesses right among native nodes of an older release", p.upgradeOfNative)
	step("a wrong guess is corrected", p.upgradeOfTunnel)
	step("a rebooted node needs no API server", p.rebootInOutage)
}

func (p *modePair) requireModes(t *testing.T, shared string, nodes map[*box.Box]string) {
	t.Helper()
	for n, mode := range nodes {
		require.Contains(t, weir(t, "--socket", n.Socket(), "config", "list", "-o", "json"), fmt.Sprintf(`"routing": %q`, mode))
		require.Equal(t, mode == "vxlan", strings.Contains(box.Sh(t, n.Node(), "ip link"), "weir_vxlan"))
	}
	p.n1.Eventually("the ConfigMap has the mode "+shared, func() bool {
		return strings.TrimSpace(box.Sh(t, p.Node(), "%s get configmap weir-routing -o jsonpath={.data.routing}", p.kubectl)) == shared
	})
}

func (p *modePair) requireMode(t *testing.T, mode string) {
	t.Helper()
	p.requireModes(t, mode, map[*box.Box]string{p.n1: mode, p.n2: mode})
	p.awaitTraffic(p.a, p.b)
}

// loseKernelState removes those traces of the mode that a reboot removes. The pods stay.
func loseKernelState(t *testing.T, n *box.Box) {
	require.NoError(t, n.KillAgent())
	box.Sh(t, n.Node(), "ip link del weir_vxlan || true; ip route flush proto 87; ip -6 route flush proto 87")
}

// beginUpgrade leaves what an older release and the new manifest leave. n2 then starts like a new node.
func (p *modePair) beginUpgrade(t *testing.T) {
	for _, n := range p.Boxes {
		require.NoError(t, n.KillAgent())
		require.NoError(t, os.Remove(filepath.Join(filepath.Dir(n.Socket()), "../data", routingmode.File)))
	}
	time.Sleep(time.Until(p.installed.Add(7 * time.Second))) // a younger DaemonSet is part of a new installation
	box.Sh(t, p.Node(), "%s delete configmap weir-routing; %[1]s create configmap weir-routing", p.kubectl)

	loseKernelState(t, p.n2)
	p.n2.Restart(t, "--routing=auto")
	p.requireModes(t, "", map[*box.Box]string{p.n2: "native"})
}

func (p *modePair) newClusterGetsTheTunnel(t *testing.T) {
	box.Sh(t, p.Node(), "%s create configmap weir-routing; printf -- '---\\n%s' | %[1]s create --validate=false -f -", p.kubectl, agentsDaemonSet)
	p.installed = time.Now()
	for _, n := range p.Boxes {
		require.NoError(t, n.StartAgent())
	}
	for _, n := range p.Boxes {
		require.NoError(t, box.WaitReady(n.Socket()))
	}

	p.a = p.n1.Add(lab.Pod{Namespace: "t", Name: "a"})
	p.b = p.n2.Add(lab.Pod{Namespace: "t", Name: "b", Ports: []lab.Port{tcp80}})
	p.requireMode(t, "vxlan")
}

func (p *modePair) leftoverIsRemoved(t *testing.T) {
	require.NoError(t, p.n1.KillAgent())
	p.n1.Write("former.yaml", `{apiVersion: v1, kind: Pod, metadata: {name: former, namespace: t},
  spec: {nodeName: n1, containers: [{name: c, image: i}]}, status: {podIPs: [{ip: 10.99.0.2}]}}`)
	box.Sh(t, p.n1.Node(), "ip link del weir_vxlan; ip link add flannel.1 up type vxlan id 1 dstport 8472; ip route add 10.77.2.0/24 dev flannel.1")
	p.n1.Restart(t)
	awaitWarning(t, p.n1, "the VXLAN device flannel.1 has the UDP port")
	require.Contains(t, box.Sh(t, p.n1.Node(), "ip link"), "flannel.1")

	p.n1.Remove("former.yaml")
	p.awaitTraffic(p.a, p.b)
	require.NotContains(t, box.Sh(t, p.n1.Node(), "ip link"), "flannel.1")
}

func (p *modePair) namedModeHolds(t *testing.T) {
	p.n1.Restart(t, "--routing=native")
	p.requireModes(t, "native", map[*box.Box]string{p.n1: "native", p.n2: "vxlan"})
	p.n2.Restart(t)
	p.requireMode(t, "native")
}

func (p *modePair) upgradeOfNative(t *testing.T) {
	p.beginUpgrade(t)
	p.awaitTraffic(p.a, p.b)

	p.n1.Restart(t, "--routing=auto")
	p.requireMode(t, "native")
}

func (p *modePair) upgradeOfTunnel(t *testing.T) {
	p.n1.Restart(t, "--routing=vxlan")
	p.beginUpgrade(t)
	p.n2.Restart(t) // its own routes must not turn the guess into knowledge
	p.requireModes(t, "", map[*box.Box]string{p.n2: "native"})

	p.n1.Restart(t, "--routing=auto")
	p.n2.Eventually("n2's agent ends", func() bool { return strings.Contains(p.n2.LogTail(20), "the cluster's routing is vxlan") })
	p.n2.Restart(t)
	p.requireMode(t, "vxlan")
}

func (p *modePair) rebootInOutage(t *testing.T) {
	const chosen = `routing=vxlan guessed=false`
	require.NoError(t, p.StopAPI(false))
	loseKernelState(t, p.n1)
	require.NoError(t, os.Truncate(p.n1.LogFile(), 0))
	require.NoError(t, p.n1.StartAgent())
	p.n1.Eventually("n1 has its mode", func() bool { return strings.Contains(p.n1.LogTail(1000), chosen) })
}
