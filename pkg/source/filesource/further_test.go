package filesource

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/workload"
)

const (
	nodeThatListsPods = `{apiVersion: v1, kind: Node, metadata: {name: n2}, status: {addresses: [
  {type: ExternalIP, address: 203.0.113.2}, {type: InternalIP, address: 10.0.0.2}, {type: InternalIP, address: 10.0.0.9},
  {type: InternalIP, address: "fd00::2"}, {type: InternalIP, address: "fd00::9"}]}}`
	allListed   = "[203.0.113.2 10.0.0.2 10.0.0.9 fd00::2 fd00::9]"
	withoutPods = "[203.0.113.2 10.0.0.2 fd00::2]"
	furtherOnes = `{ip: 10.0.0.9}, {ip: "fd00::9"}`
)

func TestAFurtherAddressOfANodeBelongsToItsPod(t *testing.T) {
	for name, c := range map[string]struct {
		spec, phase, ips string
		ofPod, ofNode    string
		warnings         int
	}{
		"a pod of the node":           {"nodeName: n2", "Running", furtherOnes, "[10.0.0.9 fd00::9]", withoutPods, 0},
		"a pod that has ended":        {"nodeName: n2", "Failed", furtherOnes, "[10.0.0.9 fd00::9]", allListed, 0},
		"a pod in the node's network": {"nodeName: n2, hostNetwork: true", "Running", furtherOnes, "[10.0.0.9 fd00::9]", allListed, 0},
		"a pod of another node":       {"nodeName: n3", "Running", furtherOnes, "[]", allListed, 2},
		"the first addresses":         {"nodeName: n2", "Running", `{ip: 10.0.0.2}, {ip: "fd00::2"}`, "[]", allListed, 2},
		"an external address":         {"nodeName: n2", "Running", `{ip: 203.0.113.2}`, "[]", allListed, 1},
	} {
		files := map[string]string{
			"node.yaml": nodeThatListsPods,
			"pod.yaml": fmt.Sprintf("{apiVersion: v1, kind: Pod, metadata: {name: web, namespace: x}, spec: {%s}, status: {phase: %s, podIPs: [%s]}}",
				c.spec, c.phase, c.ips),
		}
		for _, order := range [][]string{{"node.yaml", "pod.yaml"}, {"pod.yaml", "node.yaml"}} {
			t.Run(name+", first "+order[0], func(t *testing.T) {
				s, _, rows, dir := newSource(t)
				ofNode := func() string {
					return fmt.Sprint(rowsByKey(rows, rows.Nodes, func(n *workload.Node) string { return n.Name })["n2"].Addresses)
				}
				for _, file := range order {
					put(t, dir, file, files[file])
					scan(t, s)
				}

				pod, _, _ := rows.Pod(rows.DB.ReadTxn(), "x", "web")
				require.Equal(t, c.ofPod, fmt.Sprint(pod.IPs))
				require.Equal(t, c.ofNode, ofNode())
				require.Len(t, s.Problems(), c.warnings)

				put(t, dir, "pod.yaml", "{apiVersion: v1, kind: Pod, metadata: {name: successor, namespace: x}}")
				scan(t, s)
				require.Equal(t, allListed, ofNode())
			})
		}
	}
}
