package cluster

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/cli/lab"
	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/test/box"
	"github.com/weirnet/weir/test/kube/apiserver"
)

// sharedRules let client reach only a named port of server, and let all pods but foe reach server.
var sharedRules = policyOf("client", "egress: [{toEndpoints: [{matchLabels: {pod: server}}], toPorts: [{ports: [{port: data, protocol: UDP}]}]}]") +
	policyOf("server", "ingress: [{fromEndpoints: [{}]}], ingressDeny: [{fromEndpoints: [{matchLabels: {pod: foe}}]}]")

// sharedPod is a Pod object with the label pod=app and a named UDP port.
func sharedPod(name, app string) string {
	return fmt.Sprintf("{apiVersion: v1, kind: Pod, metadata: {name: %s, namespace: t, labels: {pod: %s}}, "+
		"spec: {containers: [{name: c, image: i, ports: [{name: data, containerPort: 7000, protocol: UDP}]}]}}\n---\n", name, app)
}

// numbersOf returns the identities of pods on a node, by their label pod.
func numbersOf(t *testing.T, b *box.Box) map[uint32]string {
	list, err := b.Agent.Identities(t.Context(), nil)
	require.NoError(t, err)
	out := map[uint32]string{}
	for _, id := range list {
		for _, l := range id.Labels {
			if app, is := strings.CutPrefix(l, "k8s:pod="); is {
				out[id.ID] = app
			}
		}
	}
	return out
}

// awaitNumbers waits until all nodes have the same shared numbers for exactly these pods, and no
// warning of their store.
func awaitNumbers(t *testing.T, c *box.Cluster, apps ...string) (numbers map[uint32]string) {
	t.Helper()
	c.Boxes[0].Eventually(fmt.Sprint("all nodes have the same numbers for ", apps), func() bool {
		numbers = numbersOf(t, c.Boxes[0])
		return slices.Equal(slices.Sorted(maps.Values(numbers)), apps) && slices.Max(slices.Collect(maps.Keys(numbers))) < 1<<16 &&
			!slices.ContainsFunc(c.Boxes, func(b *box.Box) bool {
				return !maps.Equal(numbersOf(t, b), numbers) || strings.Contains(warnings(t, b), "not answered")
			})
	})
	t.Log("on all nodes:", numbers)
	return numbers
}

// Three nodes go from local numbers to etcd and back. Meanwhile etcd goes away and loses its data,
// and no allowed datagram may be lost, and no denied one may pass.
func TestEtcdUnderTraffic(t *testing.T) {
	etcd := apiserver.Program("etcd")
	env := testutils.Kernel(t, append(slices.Clone(tools), testutils.Tool(etcd))...)
	etcdUnderTraffic(t, env, etcd, "native")
	if long() {
		etcdUnderTraffic(t, env, etcd, "vxlan")
	}
}

func etcdUnderTraffic(t *testing.T, env *testutils.Env, etcd, routing string) {
	objects := sharedPod("client", "client") + sharedPod("foe", "foe") + sharedPod("server", "server")
	c := box.StartCluster(t, box.Options{
		BPFRoot: env.BPFRoot, Etcd: etcd, AgentFlags: []string{"--identity-store=local", "--routing=" + routing},
		Files: map[string]string{"pods.yaml": objects, "later.yaml": sharedPod("twin", "foe") + sharedPod("new", "new")},
	}, lab.NodeSpecs(3), lab.Pod{Namespace: "t", Name: "client"}, lab.Pod{Namespace: "t", Name: "foe"}, lab.Pod{Namespace: "t", Name: "server"})
	defer c.Close()
	n1, n3, client, foe, server := c.Boxes[0], c.Boxes[2], c.Record.Pods[0], c.Record.Pods[1], c.Record.Pods[2]
	n3.Serve(server.Netns, tcp80)
	pair{n1: n1}.awaitTraffic(client, server)
	pair{n1: n1}.awaitTraffic(foe, server)
	n1.Write("policy.yaml", sharedRules)
	c.InForce(2)
	require.NotEqual(t, numbersOf(t, n1), numbersOf(t, n3), "the test needs numbers that mean different things")

	var allowed, denied []func() (int, int)
	for i, a := range server.Addresses {
		allowed = append(allowed, stream(t, udp(t, client.Netns, client.Addresses[i], 0), udp(t, server.Netns, a, 7000)))
		denied = append(denied, stream(t, udp(t, foe.Netns, foe.Addresses[i], 0), udp(t, server.Netns, a, 7001)),
			stream(t, udp(t, client.Netns, client.Addresses[i], 0), udp(t, server.Netns, a, 7002)))
	}
	// stay lets a state last: in the long form beyond the time for which lost entries stay in force.
	stay := func(d time.Duration) {
		if long() {
			time.Sleep(d)
		}
	}
	for _, i := range []int{1, 2, 0} {
		restart(t, c.Boxes[i], "--identity-store=etcd")
	}
	before := awaitNumbers(t, c, "client", "foe", "server")

	// From here on only etcd knows the addresses of pods.
	placed, err := os.ReadFile(filepath.Join(n1.Source, "pods.yaml"))
	require.NoError(t, err)
	n1.Write("pods.yaml", strings.ReplaceAll(string(placed), "podIPs:", "hostIPs:"))
	c.InForce(2)
	require.Regexp(t, `(?s)t/foe.*deny.*ingressDeny`, weir(t, "--socket", n3.Socket(), "why", foe.Addresses[0].String(), "t/server:80"))

	weir(t, "lab", "--dir", c.Dir(), "stop", "etcd")
	awaitWarning(t, n1, "etcd has not answered")
	twin := n1.Add(lab.Pod{Namespace: "t", Name: "twin"}) // its labels have a number
	waiting, err := n1.PreparePod(lab.Pod{Namespace: "t", Name: "new"})
	require.NoError(t, err)
	if long() {
		err := n1.Attach(t.Context(), waiting)
		require.ErrorContains(t, err, "identity")
		t.Log(err)
		require.NoError(t, n1.Detach(t.Context(), waiting))
	}
	restart(t, n3)
	n1.Eventually("n1 has saved the named port that its policy needs", func() bool {
		saved, _ := os.ReadFile(filepath.Join(n1.Dir(), "run", "state", "remote-pods.json"))
		return strings.Contains(string(saved), "t/server")
	})
	restart(t, n1)
	stay(30 * time.Second)
	require.NoError(t, c.StopEtcd(true))
	require.NoError(t, c.StartEtcd())
	awaitWarning(t, c.Boxes[1], "etcd has lost entries") // the only agent that knew the former content
	require.NoError(t, n1.Attach(t.Context(), waiting))
	after := awaitNumbers(t, c, "client", "foe", "new", "server")
	require.Subset(t, after, before, "T7: the numbers come back")
	n3.Eventually("n3 knows the twin", func() bool {
		return strings.Contains(weir(t, "--socket", n3.Socket(), "why", twin.Addresses[0].String(), "t/server:80"), "t/twin")
	})
	stay(40 * time.Second)
	require.NoError(t, n1.DelPod(t.Context(), "t/new"))
	awaitNumbers(t, c, "client", "foe", "server")

	n1.Write("pods.yaml", string(placed))
	c.InForce(2)
	for _, i := range []int{2, 0, 1} {
		restart(t, c.Boxes[i], "--identity-store=local")
	}
	for _, stop := range allowed {
		sent, delivered := stop()
		require.Equal(t, sent, delivered, "lost")
	}
	for _, stop := range denied {
		_, delivered := stop()
		require.Zero(t, delivered, "opened")
	}
}
