package flows

import (
	"encoding/json"
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/api/v1/gen"
	"github.com/weirnet/weir/cli/lab"
	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/pkg/types"
	"github.com/weirnet/weir/test/box"
)

var (
	tcp80   = lab.Port{Proto: types.ProtoTCP, Port: 80}
	outside = netip.MustParseAddr("203.0.113.10")
)

// tableSize is the room of each conntrack table.
const tableSize = 2048

const objects = `apiVersion: v1
kind: Pod
metadata:
  name: far
  namespace: t
  labels: {pod: far, pod-template-hash: 5d8}
  ownerReferences: [{apiVersion: apps/v1, kind: ReplicaSet, name: cache-5d8, uid: u, controller: true}]
spec: {containers: [{name: c, image: i}]}
---
apiVersion: v1
kind: Service
metadata: {name: cache, namespace: t}
spec: {clusterIPs: [10.96.0.1], selector: {pod: far}, ports: [{port: 8000, targetPort: 80}]}
`

const policies = `apiVersion: cilium.io/v2
kind: CiliumNetworkPolicy
metadata: {name: api, namespace: t}
spec:
  endpointSelector: {matchLabels: {pod: api}}
  ingress:
  - toPorts: [{ports: [{port: "80", protocol: TCP}]}]
  ingressDeny:
  - toPorts: [{ports: [{port: "66"}]}]
  egress:
  - toPorts: [{ports: [{port: "80", protocol: TCP}]}]
  egressDeny:
  - toPorts: [{ports: [{port: "66"}]}]
`

// site is the first of two nodes. It has the pods web and api; the other one has far.
type site struct {
	*box.Box
	other         *site // the second node
	web, api, far *lab.AttachedPod
	exported      string // path of the export
}

func startSite(t *testing.T, env *testutils.Env) *site {
	nodes, dir, ports := lab.NodeSpecs(2), t.TempDir(), []lab.Port{tcp80}
	pod := func(name string, node int) lab.Pod {
		return lab.Pod{Namespace: "t", Name: name, Node: nodes[node].Name, Ports: ports}
	}
	c := box.StartCluster(t, box.Options{
		BPFRoot: env.BPFRoot, Hosts: []lab.Host{{Name: "outside", Addresses: []netip.Addr{outside}, Ports: ports}},
		Files:      map[string]string{"pods.yaml": box.PodYAML("t", "web", "", "") + box.PodYAML("t", "api", "", "") + objects, "policies.yaml": policies},
		AgentFlags: []string{"--service-cidrs=10.96.0.0/16", "--masquerade=nftables", "--prometheus-serve-addr=9962", fmt.Sprint("--conntrack-entries=", tableSize)},
	}, nodes, pod("web", 0), pod("api", 0), pod("far", 1))
	s := &site{Box: c.Boxes[0], other: &site{Box: c.Boxes[1]}, exported: dir + "/flows.jsonl"}
	c.InForce(1)
	s.web, _ = c.Pod("t/web")
	s.api, _ = c.Pod("t/api")
	s.far, _ = c.Pod("t/far")
	require.NoError(t, os.WriteFile(dir+"/export.yaml", []byte("exports: [{path: "+s.exported+"}]"), 0o600))
	// The flags count from the next restart, and only for this node.
	s.Record.AgentArgs = append(s.Record.AgentArgs, "--flow-export="+dir+"/export.yaml", "--flow-metrics-addr=9965", "--metrics-compat=cilium")
	return s
}

func await(t *testing.T, what string, ok func() bool) {
	t.Helper()
	require.True(t, box.Soon(2*time.Minute, 100*time.Millisecond, ok), "waited in vain for: %s", what)
}

// weir runs the command against the node, and returns its standard output.
func (s *site) weir(t *testing.T, wantCode int, args string) string {
	t.Helper()
	var messages strings.Builder
	cmd := exec.CommandContext(t.Context(), box.Binary(t, "weir"), append(strings.Fields(args), "--socket", s.Socket())...)
	cmd.Stderr = &messages
	out, _ := cmd.Output()
	require.Equal(t, wantCode, cmd.ProcessState.ExitCode(), "weir %s\n%s%s", args, out, &messages)
	return string(out)
}

// newest waits for a flow that matches flags of weir observe. cause runs before each look.
func (s *site) newest(t *testing.T, flags string, cause ...func()) (e gen.Event) {
	t.Helper()
	await(t, flags, func() bool {
		for _, f := range cause {
			f()
		}
		return json.Unmarshal([]byte(s.weir(t, 0, "observe --last 1 -o json --not --type lost "+flags)), &e) == nil
	})
	return e
}

// curl runs curl in a namespace, and returns its output even if it fails.
func curl(t *testing.T, ns lab.Netns, args ...string) (out []byte) {
	require.NoError(t, ns.Do(func() error {
		out, _ = exec.CommandContext(t.Context(), "curl", append([]string{"-s", "--noproxy", "*", "--max-time", "20"}, args...)...).Output()
		return nil
	}))
	return out
}
