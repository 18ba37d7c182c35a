package partial

import (
	"context"
	"fmt"
	"net/netip"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/cli/lab"
	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/pkg/types"
	"github.com/weirnet/weir/test/box"
	"github.com/weirnet/weir/test/kube/apiserver"
)

const (
	policies = "/apis/cilium.io/v2/namespaces/default/ciliumnetworkpolicies"
	rbac     = "/apis/rbac.authorization.k8s.io/v1"
	rights   = `{metadata: {name: agent}, rules: [{verbs: [list, watch], apiGroups: ["", discovery.k8s.io, networking.k8s.io, %s], resources: ["*"]}]}`
	policy   = "{apiVersion: cilium.io/v2, kind: CiliumNetworkPolicy, metadata: {name: %s}, spec: {endpointSelector: {}, %s}}"
	crd      = `{metadata: {name: ciliumnetworkpolicies.cilium.io}, spec: {group: cilium.io, scope: Namespaced, names: {kind: CiliumNetworkPolicy, plural: ciliumnetworkpolicies},
  versions: [{name: v2, served: true, storage: true, schema: {openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true}}}]}}`
	// Only port 80 stays open.
	partial = `egress: [{toPorts: [{ports: [{port: "81"}], listener: {name: a}}]}, {toPorts: [{ports: [{port: "80"}, {port: "82"}]}]},
  {toEndpoints: [{}], toPort: []}], egressDeny: [{toGroups: [{aws: {}}], toPorts: [{ports: [{port: "82"}]}]}]`
)

var ports = []lab.Port{{Proto: types.ProtoTCP, Port: 80}, {Proto: types.ProtoTCP, Port: 81}, {Proto: types.ProtoTCP, Port: 82}}

type node struct {
	*box.Box
	t   *testing.T
	api *apiserver.Server
}

// start starts a node and an API server. The agent may read the given API groups of policies.
func start(t *testing.T, o box.Options, groups string) node {
	o.Files = map[string]string{"a.yaml": "{apiVersion: v1, kind: Namespace, metadata: {name: a}}"}
	b := box.Start(t, o)
	n := node{b, t, apiserver.Start(t, apiserver.Options{Netns: string(b.Node())})}
	n.do("POST", "/apis/apiextensions.k8s.io/v1/customresourcedefinitions", crd)
	n.do("POST", rbac+"/clusterroles", fmt.Sprintf(rights, groups))
	n.do("POST", rbac+"/clusterrolebindings", "{metadata: {name: agent}, roleRef: {kind: ClusterRole, name: agent}, subjects: [{kind: User, name: agent}]}")
	n.await("ciliumnetworkpolicies", func() string { _, answer := n.api.Do("GET", "/apis/cilium.io/v2", ""); return answer })
	return n
}

// follow restarts the agent with the API server as its only source.
func (n node) follow() {
	n.Record.AgentArgs = append(n.Record.AgentArgs, "--source-dir=", "--kubeconfig="+n.api.Kubeconfig("agent"))
	n.restart()
}

func (n node) schedule(name, labels string) {
	n.do("POST", "/api/v1/namespaces/default/pods", "{metadata: {name: "+name+", labels: {"+labels+"}}, spec: {containers: [{name: c, image: i}]}}")
}

func TestAPolicyThatCannotBeEnforcedWholeFailsClosed(t *testing.T) {
	env := testutils.Kernel(t, apiserver.Needs()...)
	n := start(t, box.Options{BPFRoot: env.BPFRoot}, "")
	for _, name := range []string{"server", "old", "new"} {
		n.schedule(name, "")
	}
	n.do("POST", policies, fmt.Sprintf(policy, "idle", "egress: [], enableDefaultDeny: {egress: true}"))

	t.Log("a fresh node waits for a forbidden kind, but not for one without a CRD")
	n.follow()
	n.awaitStatus("not allowed to read ciliumnetworkpolicies.cilium.io; the start waits")
	require.Equal(t, "false", n.ready())
	n.do("PATCH", rbac+"/clusterroles/agent", fmt.Sprintf(rights, "cilium.io"))
	n.await("true", n.ready)

	t.Log("a policy without rules stops no pod")
	n.awaitStatus("the policy has no effect")
	server, old := n.run("server"), n.run("old")
	n.awaitOpen(old, server, "[80 81 82]")

	t.Log("running and new pods get the closed form")
	n.do("POST", policies, fmt.Sprintf(policy, "p", partial))
	const says = "enforced in part; default deny: egress; left out: spec.egress[0], spec.egress[2]; denying more than written: spec.egressDeny[0]"
	n.awaitStatus(says)
	n.awaitOpen(old, server, "[80]")
	n.awaitOpen(n.run("new"), server, "[80]")
	for port, rule := range map[string]string{"80": "default/p egress[1]", "81": "selected by CiliumNetworkPolicy default/p", "82": `default/p egressDeny[0] "widened`} {
		require.Contains(t, n.weir("why", "default/old", "default/server:"+port), rule)
	}

	t.Log("it holds over a restart without the server, and then without the right to read it")
	n.do("PATCH", rbac+"/clusterroles/agent", fmt.Sprintf(rights, ""))
	require.NoError(t, n.KillAgent()) // first, so that it saves no objects for a start without the server
	n.api.Stop()
	require.NoError(t, n.StartAgent())
	n.awaitStatus("waiting for the Kubernetes API server")
	n.awaitOpen(old, server, "[80]")
	n.api.Resume()
	n.await("true", n.ready)
	n.awaitStatus(says)
	n.InForce(1)
	n.awaitOpen(old, server, "[80]")

	t.Log("a good version replaces it")
	n.do("PATCH", rbac+"/clusterroles/agent", fmt.Sprintf(rights, "cilium.io"))
	n.do("PATCH", policies+"/p", `spec: {egress: [{toEndpoints: [{}], authentication: {mode: disabled}}], egressDeny: [{toPorts: [{ports: [{port: "0", endPort: 80}]}]}]}`)
	n.awaitOpen(old, server, "[81 82]")
	require.NotContains(t, n.weir("status"), "enforced in part")
	why := n.weir("why", "default/old", "default/server:80")
	require.Contains(t, why, "egressDeny[0]")
	require.NotContains(t, why, "widened")
}

func (n node) do(method, path, body string) {
	n.t.Helper()
	code, answer := n.api.Do(method, path, body)
	require.Less(n.t, code, 300, answer)
}

func (n node) restart() {
	require.NoError(n.t, n.KillAgent())
	require.NoError(n.t, n.StartAgent())
}

func (n node) run(name string) *lab.AttachedPod {
	return n.Add(lab.Pod{Namespace: "default", Name: name, Ports: ports})
}

func (n node) ready() string {
	s, err := n.Agent.Status(n.t.Context())
	return fmt.Sprint(err == nil && s.Ready)
}

// weir returns the output of the CLI as one line, whatever its exit code is.
func (n node) weir(args ...string) string {
	out, _ := n.Weir(n.t, args...)
	return strings.Join(strings.Fields(out), " ")
}

func (n node) await(part string, get func() string) {
	n.t.Helper()
	var text string
	box.Soon(time.Minute, 100*time.Millisecond, func() bool {
		text = get()
		return strings.Contains(text, part)
	})
	require.Contains(n.t, text, part)
}

func (n node) awaitStatus(part string) {
	n.t.Helper()
	n.await(part, func() string { return n.weir("status") })
}

func (n node) awaitOpen(from, to *lab.AttachedPod, want string) {
	n.t.Helper()
	n.awaitOpenAt(from, to.Addresses, want)
}

// awaitOpenAt waits until exactly the wanted ports answer, at one address of each family.
func (n node) awaitOpenAt(from *lab.AttachedPod, to []netip.Addr, want string) {
	n.t.Helper()
	require.Len(n.t, to, 2)

	n.await(want+" "+want, func() string {
		var open [2][]uint16
		var probing sync.WaitGroup
		for family, a := range to {
			probing.Go(func() {
				for _, p := range ports {
					if n.connects(from, a, p, 300*time.Millisecond) {
						open[family] = append(open[family], p.Port)
					}
				}
			})
		}
		probing.Wait()
		return fmt.Sprint(open[0], open[1])
	})
}

func (n node) connects(from *lab.AttachedPod, to netip.Addr, p lab.Port, limit time.Duration) bool {
	ctx, cancel := context.WithTimeout(n.t.Context(), limit)
	defer cancel()
	conn, err := from.Netns.Dial(ctx, "tcp", netip.AddrPortFrom(to, p.Port).String())
	if err == nil {
		_ = conn.Close()
	}
	return err == nil
}
