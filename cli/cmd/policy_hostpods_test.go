package cmd

import (
	"encoding/json"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/api/v1/gen"
	"github.com/weirnet/weir/offline/simulate"
)

// Two nodes; pods of the first, and pods in the networks of both.
const hostPodsWorld = `{apiVersion: v1, kind: Node, metadata: {name: n1}, status: {addresses: [{type: InternalIP, address: 192.0.2.1}]}}
---
{apiVersion: v1, kind: Node, metadata: {name: n2}, status: {addresses: [{type: InternalIP, address: 192.0.2.2}]}}
---
{apiVersion: v1, kind: Pod, metadata: {name: api, namespace: shop, labels: {app: api}}, spec: {nodeName: n1, containers: [{name: c, ports: [{name: web, containerPort: 80}]}]}, status: {podIP: 10.0.0.1}}
---
{apiVersion: v1, kind: Pod, metadata: {name: db, namespace: shop, labels: {app: db}}, spec: {nodeName: n1, containers: [{name: c, ports: [{containerPort: 5432}]}]}, status: {podIP: 10.0.0.2}}
---
{apiVersion: v1, kind: Pod, metadata: {name: exporter, namespace: ops}, spec: {hostNetwork: true, nodeName: n1, containers: [{name: c, ports: [{name: metrics, containerPort: 9100}]}]}, status: {podIP: 192.0.2.1}}
---
{apiVersion: v1, kind: Pod, metadata: {name: distant, namespace: ops}, spec: {hostNetwork: true, nodeName: n2, containers: []}}
---
{apiVersion: v1, kind: Pod, metadata: {name: unlisted, namespace: ops}, spec: {hostNetwork: true, nodeName: n3, containers: []}}
---
{apiVersion: v1, kind: Pod, metadata: {name: anywhere, namespace: ops}, spec: {hostNetwork: true, containers: []}}
---
{apiVersion: v1, kind: Pod, metadata: {name: job, namespace: ops}, spec: {containers: []}, status: {phase: Succeeded, podIP: 10.0.0.2}}
---
{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {name: deny, namespace: shop}, spec: {podSelector: {}, policyTypes: [Ingress, Egress]}}
---
{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {name: deny, namespace: ops}, spec: {podSelector: {}, policyTypes: [Ingress, Egress]}}
`

func hostPodsFolder(t *testing.T, more map[string]string) string {
	t.Helper()
	dir := t.TempDir()
	write(t, filepath.Join(dir, "world.yaml"), hostPodsWorld)
	for name, text := range more {
		write(t, filepath.Join(dir, name), text)
	}
	return dir
}

func TestN64AHostNetworkPodIsExplainedAsItsNode(t *testing.T) {
	dir := hostPodsFolder(t, nil)
	for what, c := range map[string]struct {
		ask  string
		code int
		says []string
	}{
		"the host to a pod of its node":         {"ops/exporter shop/api web", exitOK, []string{"ops/exporter -> shop/api 80/TCP: allow", "egress of ops/exporter: not checked, the pod uses the network of its node, so it has the identity host: no policy selects the pod", "the local node may always reach its pods"}},
		"by its short name":                     {"exporter api 80", exitOK, []string{"ops/exporter -> shop/api 80/TCP: allow"}},
		"a remote node to a pod of another":     {"distant shop/api 80", exitNo, []string{"(not this node), so it has the identity remote-node", "no rule allows it (default deny)"}},
		"on a node of which nothing else shows": {"unlisted shop/api 80", exitNo, []string{"identity remote-node"}},
		"on no node it may be on any":           {"anywhere shop/api 80", exitNo, []string{"unknown", "identity host", "counts as remote-node"}},
		"a destination, by its port's name":     {"shop/api exporter metrics", exitNo, []string{"shop/api -> ops/exporter 9100/TCP: deny", "ingress of ops/exporter: not checked, the pod uses the network of its node"}},
		"its own policies select nothing":       {"exporter 10.0.0.1 80", exitOK, []string{"not checked, the pod uses the network of its node"}},
		"two of them":                           {"exporter distant 80", exitFailed, []string{"neither exporter nor distant is a pod", "pod ops/exporter uses the network of its node (n1), so no policy selects it", "pod ops/distant uses"}},
		"itself":                                {"exporter n1 80", exitFailed, []string{"no policy judges a connection of n1 to itself; pod ops/exporter uses the network of its node (n1)"}},
		"a pod that ended":                      {"job shop/api 80", exitFailed, []string{"pod ops/job has ended"}},
		"a wrong name is answered with all":     {"nobody shop/api 80", exitFailed, []string{"there is no pod, host or address \"nobody\"", "ops/exporter"}},
	} {
		code, out, errOut := runWeir(t, append([]string{"policy", "explain", "-f", dir}, strings.Fields(c.ask)...)...)
		require.Equal(t, c.code, code, "%s: %s%s", what, out, errOut)
		for _, want := range c.says {
			require.Contains(t, out+errOut, want, what)
		}
	}

	code, out, _ := runWeir(t, "policy", "explain", "-o", "json", "-f", dir, "exporter", "api", "80")
	require.Equal(t, exitOK, code)
	var e gen.Explanation
	require.NoError(t, json.Unmarshal([]byte(out), &e))
	require.True(t, e.From.HostNetwork)
	require.Equal(t, []string{"reserved:host"}, e.From.Labels)
	require.False(t, e.To.HostNetwork)
}

// A Node is seen by pods as the pods in its network are, whatever --node says.
func TestN64ANodeIsTheHostToItsOwnPods(t *testing.T) {
	dir := hostPodsFolder(t, nil)
	for _, node := range []string{"", "n1", "n2"} {
		for from, want := range map[string]int{"192.0.2.1": exitOK, "192.0.2.2": exitNo} {
			code, out, errOut := runWeir(t, "policy", "explain", "-f", dir, "--node", node, from, "shop/api", "80")
			require.Equal(t, want, code, "--node %q: %s: %s%s", node, from, out, errOut)
		}
	}
}

func TestN64ATableNamesHostNetworkPods(t *testing.T) {
	dir := hostPodsFolder(t, nil)
	code, out, errOut := runWeir(t, "policy", "table", dir, "-o", "lab")
	require.Equal(t, exitOK, code, errOut)
	require.Contains(t, out, "n1:9100/TCP", "what it serves, its node serves")
	require.Regexp(t, `(?m)^n1 +\. +\. +-`, out)
	require.Regexp(t, `(?m)^n2 +I +I +-`, out)
	for _, line := range []string{"# ops/exporter is n1: it uses the network of its node, so no policy selects it; as a peer it is host or remote-node\n", "# ops/distant is n2:", "# ops/unlisted is n3:", "# ops/anywhere is node:"} {
		require.Contains(t, out, line)
	}
	code, out, _ = runWeir(t, "policy", "table", dir, "--pod", "ops/exporter", "-o", "json")
	require.Equal(t, exitOK, code)
	var tables []simulate.Table
	require.NoError(t, json.Unmarshal([]byte(out), &tables))
	require.Contains(t, strings.Join(tables[0].Notes, "\n"), "ops/exporter is n1: ")
	require.Equal(t, "n1", tables[0].Rows[0].Name)
}

func TestN64ATestNamesHostNetworkPods(t *testing.T) {
	dir := hostPodsFolder(t, map[string]string{"a_test.yaml": `{apiVersion: weir.net/v1, kind: PolicyTest, metadata: {name: t}, expect: [
  {from: exporter, to: api, port: 80, verdict: allow}, {from: ops/distant, to: [api, db], port: 80, verdict: deny, rule: default deny}, {from: api, to: exporter, port: metrics, verdict: deny}]}`})
	code, out, errOut := runWeir(t, "policy", "test", dir)
	require.Equal(t, exitOK, code, "%s%s", out, errOut)
	require.Contains(t, out, "4 expectations passed, 0 failed")
}

func TestN64ValidateSaysWhichOfThePodsNoPolicySelects(t *testing.T) {
	code, out, errOut := runWeir(t, "policy", "validate", hostPodsFolder(t, nil))
	require.Equal(t, exitOK, code, errOut)
	require.Contains(t, out, "no policy selects 4 pods in the network of the node, which policies see as host or remote-node, and 1 pod that ended\n2 policies, 7 pods, 0 problems\n")
	_, out, _ = runWeir(t, "policy", "validate", shop)
	require.NotContains(t, out, "no policy selects")
}

func TestN64ADiffSaysWhichPodsMoveIntoTheNetworkOfTheirNode(t *testing.T) {
	old, now := hostPodsFolder(t, nil), t.TempDir()
	write(t, filepath.Join(now, "world.yaml"), strings.Replace(hostPodsWorld, "labels: {app: db}}, spec: {", "labels: {app: db}}, spec: {hostNetwork: true, ", 1))
	code, out, errOut := runWeir(t, "policy", "diff", old, now)
	require.Equal(t, exitNo, code, errOut)
	require.Contains(t, out, "shop/db uses the network of its node now: no policy selects it any more")
	require.NotContains(t, out, "gone")
	_, out, _ = runWeir(t, "policy", "diff", now, old, "-o", "json")
	require.Contains(t, out, `"hostNetwork": false`)
	code, out, errOut = runWeir(t, "policy", "diff", old, old, "--pod", "ops/exporter")
	require.Equal(t, exitOK, code, "%s%s", out, errOut)
}

func TestN64TheLabNamesThePodsThatItDoesNotAttach(t *testing.T) {
	dir := hostPodsFolder(t, map[string]string{"more.yaml": `{apiVersion: v1, kind: Pod, metadata: {name: here, namespace: ops}, spec: {containers: []}}`})
	pods, hostPods, skipped, err := labPods(dir)
	require.NoError(t, err)
	require.Len(t, pods, 1)
	require.Len(t, hostPods, 1)
	require.Equal(t, "ops/anywhere", hostPods[0].Key())
	require.Contains(t, skipped, `# ops/distant is not in the lab: it runs on node n2, and the only node here is "lab"`)
	require.Contains(t, skipped, "# ops/job is not in the lab: it has run to its end")
	_, _, _, err = labPods(hostPodsFolder(t, nil))
	require.ErrorContains(t, err, "holds no pod to attach; add Pod objects")
	require.ErrorContains(t, err, "# ops/anywhere is the node: it uses the network of its node")
}

func TestANodeOfTheControlPlaneCanBeNamedAsAnEnd(t *testing.T) {
	objects := savedText(t, "all.yaml", `{apiVersion: v1, kind: List, items: [
  {apiVersion: v1, kind: Node, metadata: {name: cp1}, status: {addresses: [{type: InternalIP, address: 192.0.2.1}]}},
  {apiVersion: v1, kind: Node, metadata: {name: cp2}, status: {addresses: [{type: InternalIP, address: 192.0.2.2}]}},
  {apiVersion: discovery.k8s.io/v1, kind: EndpointSlice, metadata: {name: k, labels: {kubernetes.io/service-name: kubernetes}},
   addressType: IPv4, endpoints: [{addresses: [192.0.2.1, 192.0.2.2]}]},
  {apiVersion: v1, kind: Pod, metadata: {name: db, namespace: shop, labels: {app: db}}}]}`)
	policy := policyOfDB(t, "egress: [{toEntities: [kube-apiserver]}]")

	code, out, errOut := runWeir(t, "policy", "explain", "-f", objects, "-f", policy, "shop/db", "cp2", "6443", "-o", "json")
	require.Equal(t, exitOK, code, errOut)
	require.Contains(t, out, "192.0.2.2")
	require.NotContains(t, out, "192.0.2.1")
}
