package node

import (
	"strings"
	"testing"

	"github.com/weirnet/weir/cli/lab"
	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/test/box"
)

// hostPod is a Pod object in the network of a node (empty: of none that it names).
func hostPod(name, node, status string) string {
	return "{apiVersion: v1, kind: Pod, metadata: {name: " + name + ", namespace: x, labels: {pod: web}}, spec: {hostNetwork: true, nodeName: \"" + node +
		"\", containers: [{name: c, ports: [{name: metrics, containerPort: 9100}]}]}, status: {" + status + "}}\n---\n"
}

// What a name is asked of that belongs to a pod in the network of its node.
func TestN64AHostNetworkPodIsToldAsItsNode(t *testing.T) {
	b := box.Start(t, box.Options{BPFRoot: testutils.Kernel(t).BPFRoot, Files: map[string]string{
		"web.yaml": webOnly,
		"pods.yaml": box.PodYAML("x", "web", "app=web", "http=80") + hostPod("exporter", "box", "podIP: 10.78.0.1") + hostPod("anywhere", "", "") +
			hostPod("distant", "other", "podIP: 192.0.2.9") + hostPod("job", "box", "phase: Succeeded") +
			"{apiVersion: v1, kind: Pod, metadata: {name: elsewhere, namespace: x}, spec: {nodeName: other, containers: []}, status: {podIP: 10.99.0.5}}\n",
	}})
	web := b.Add(lab.Pod{Namespace: "x", Name: "web", Ports: []lab.Port{http80}})
	for i, a := range web.Addresses {
		if err := b.Try(b.Node(), b.Record.NodeAddrs[i], a, http80); err != nil {
			t.Errorf("the node, and so the pods in its network, does not reach %s: %v", a, err)
		}
	}
	const isHost = "the pod uses the network of its node, so it has the identity host: no policy selects the pod"
	for _, c := range []struct {
		words string
		code  int
		says  string
	}{
		{"why x/exporter x/web:http", 0, "egress of x/exporter: not checked, " + isHost},
		{"why x/anywhere x/web:80", 0, isHost},
		{"why x/distant x/web:80", 1, "(not this node), so it has the identity remote-node"},
		{"why x/web x/exporter:metrics", 0, "x/web -> x/exporter 9100/TCP: allow"},
		{"why x/web x/exporter:nothing", 2, "x/exporter has no TCP port with this name"},
		{"why x/job x/web:80", 2, "no endpoint of pod x/job on this node: the pod has ended (phase Succeeded)"},
		{"why x/elsewhere x/web:80", 1, "judged from this node's copy of pods and policies; node other enforces it"},
		{"why x/nobody x/web:80", 2, "no pod x/nobody on this node"},
		{"-o json why x/exporter x/web:80", 0, `"hostNetwork": true`},
		{"endpoint get pod-name:x/exporter", 2, "no endpoint matches pod-name:x/exporter: " + isHost},
		{"endpoint log pod-name:x/distant", 2, "has the identity remote-node"},
		{"monitor --endpoint pod-name:x/exporter", 2, "so there can be no events: " + isHost},
	} {
		words := append([]string{box.Binary(t, "weir"), "--socket", b.Socket()}, strings.Fields(c.words)...)
		if code, out := run(t, b, nodeCommand(t, words...)); code != c.code || !strings.Contains(out, c.says) {
			t.Errorf("weir %s: exit code %d, want %d and %q: %s", c.words, code, c.code, c.says, out)
		}
	}
}
