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
	"github.com/weirnet/weir/pkg/flow/drop"
	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/pkg/testutils/testmode"
	"github.com/weirnet/weir/test/box"
	"github.com/weirnet/weir/test/kube/apiserver"
)

// sharedRules let client reach only a named port and port 7003 of server, and let all pods but foe reach server.
var sharedRules = policyOf("client", "egress: [{toEndpoints: [{matchLabels: {pod: server}}], toPorts: [{ports: [{port: data, protocol: UDP}, {port: '7003', protocol: UDP}]}]}]") +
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

// Three nodes go from local numbers to a store and back. Meanwhile the store goes away and loses
// its data, and no allowed datagram may be lost, and no denied one may pass.
func TestEtcdUnderTraffic(t *testing.T) {
	etcd := apiserver.Program("etcd")
	env := testutils.Kernel(t, append(slices.Clone(tools), testutils.Tool(etcd))...)
	outageUnderTraffic(t, box.Options{BPFRoot: env.BPFRoot, Etcd: etcd}, "native")
	if testmode.Long() {
		outageUnderTraffic(t, box.Options{BPFRoot: env.BPFRoot, Etcd: etcd}, "vxlan")
	}
}

func TestTheAPIServerUnderTraffic(t *testing.T) {
	env := testutils.Kernel(t, append(apiserver.Needs(), tools...)...)
	outageUnderTraffic(t, box.Options{BPFRoot: env.BPFRoot, Kube: true}, "vxlan")
	if testmode.Long() {
		outageUnderTraffic(t, box.Options{BPFRoot: env.BPFRoot, Kube: true}, "native")
	}
}

// startStreams starts three nodes with local numbers, and client, foe and server on n1, n2 and n3.
// o has the stores, and in Files the objects of more pods. Allowed and denied datagrams flow in both
// families until count, which fails if one was lost or opened.
func startStreams(t *testing.T, o box.Options, routing string, more ...lab.Pod) (c *box.Cluster, count func()) {
	t.Log("routing", routing)
	o.AgentFlags = []string{"--identity-store=local", "--routing=" + routing}
	o.Files["pods.yaml"] = sharedPod("client", "client") + sharedPod("foe", "foe") + sharedPod("server", "server")
	c = box.StartCluster(t, o, lab.NodeSpecs(3), append([]lab.Pod{{Namespace: "t", Name: "client"}, {Namespace: "t", Name: "foe"}, {Namespace: "t", Name: "server"}}, more...)...)
	n1, n3, client, foe, server := c.Boxes[0], c.Boxes[2], c.Record.Pods[0], c.Record.Pods[1], c.Record.Pods[2]
	n3.Serve(server.Netns, tcp80)
	pair{n1: n1}.awaitTraffic(client, server)
	pair{n1: n1}.awaitTraffic(foe, server)
	n1.Write("policy.yaml", sharedRules)
	c.InForce(2)
	require.NotEqual(t, numbersOf(t, n1), numbersOf(t, n3), "the test needs numbers that mean different things")

	var allowed, denied []func() (int, int)
	for i, a := range server.Addresses {
		allowed = append(allowed, stream(t, udp(t, client.Netns, client.Addresses[i], 0), udp(t, server.Netns, a, 7000)),
			streamOfNewFlows(t, client.Netns, udp(t, server.Netns, a, 7003)))
		denied = append(denied, stream(t, udp(t, foe.Netns, foe.Addresses[i], 0), udp(t, server.Netns, a, 7001)),
			stream(t, udp(t, client.Netns, client.Addresses[i], 0), udp(t, server.Netns, a, 7002)))
	}
	return c, func() {
		lost, opened := 0, 0
		for _, stop := range allowed {
			sent, delivered := stop()
			lost += sent - delivered
		}
		for _, stop := range denied {
			_, delivered := stop()
			opened += delivered
		}
		require.Equal(t, "0 lost, 0 opened", fmt.Sprintf("%d lost, %d opened", lost, opened))
	}
}

// stay lets a state last in the long form.
func stay(d time.Duration) {
	if testmode.Long() {
		time.Sleep(d)
	}
}

// beyondGrace is longer than the entries that a store lacks stay in force.
const beyondGrace = 40 * time.Second

func outageUnderTraffic(t *testing.T, o box.Options, routing string) {
	setting, inLab, name := "etcd", "etcd", "etcd"
	if o.Kube {
		setting, inLab, name = "crd", "api", "the API server"
	}
	o.Files = map[string]string{"later.yaml": sharedPod("twin", "foe") + sharedPod("new", "new"), "mover.yaml": sharedPod("mover", "foe")}
	c, count := startStreams(t, o, routing, lab.Pod{Namespace: "t", Name: "mover", Node: "n2"})
	defer c.Close()
	stop, start := c.StopEtcd, c.StartEtcd
	if o.Kube {
		stop, start = c.StopAPI, c.StartAPI
	}
	n1, n2, n3, foe := c.Boxes[0], c.Boxes[1], c.Boxes[2], c.Record.Pods[1]
	for _, n := range []*box.Box{n2, n3, n1} {
		n.Restart(t, "--identity-store="+setting)
	}
	before := awaitNumbers(t, c, "client", "foe", "server")

	// From here on only the store knows the addresses of pods.
	placed, err := os.ReadFile(filepath.Join(n1.Source, "pods.yaml"))
	require.NoError(t, err)
	n1.Write("pods.yaml", strings.ReplaceAll(string(placed), "podIPs:", "hostIPs:"))
	c.InForce(2)
	require.Regexp(t, `(?s)t/foe.*deny.*ingressDeny`, weir(t, "--socket", n3.Socket(), "why", foe.Addresses[0].String(), "t/server:80"))

	weir(t, "lab", "--dir", c.Dir(), "stop", inLab)
	stopped := time.Now()
	awaitWarning(t, n1, name+" has not answered")
	if routing == "vxlan" {
		newLabelsAreRefused(t, c)
	}
	twin := n1.Add(lab.Pod{Namespace: "t", Name: "twin"}) // its labels have a number
	n1.Add(lab.Pod{Namespace: "t", Name: "new"})          // with a provisional one
	n1.Eventually("n1 has saved the named port that its policy needs", func() bool {
		saved, _ := os.ReadFile(filepath.Join(n1.Dir(), "run", "state", "remote-pods.json"))
		return strings.Contains(string(saved), "t/server")
	})
	for _, n := range []*box.Box{n3, n1} {
		n.Eventually("the agent has saved the objects of its API server", func() bool {
			_, err := os.Stat(filepath.Join(n.Dir(), "run", "state", "api-server.json.gz"))
			return !o.Kube || err == nil
		})
		n.Restart(t)
	}
	stay(time.Until(stopped.Add(time.Minute)))
	require.NoError(t, stop(true))
	t.Logf("%s was away for %.0f s, and is wiped", name, time.Since(stopped).Seconds())
	// Only n2 knew the former content. On a loaded machine its warning can end before start returns.
	started, warned := make(chan error, 1), false
	go func() { started <- start() }()
	for ; len(started) == 0; time.Sleep(100 * time.Millisecond) {
		warned = warned || strings.Contains(warnings(t, n2), name+" has lost entries")
	}
	if require.NoError(t, <-started); !warned {
		awaitWarning(t, n2, name+" has lost entries")
	}
	after := awaitNumbers(t, c, "client", "foe", "new", "server")
	require.Subset(t, after, before, "T7: the numbers come back")
	n3.Eventually("n3 knows the twin", func() bool {
		return strings.Contains(weir(t, "--socket", n3.Socket(), "why", twin.Addresses[0].String(), "t/server:80"), "t/twin")
	})
	stay(beyondGrace)
	require.NoError(t, n1.DelPod(t.Context(), "t/new"))
	awaitNumbers(t, c, "client", "foe", "server")

	n1.Write("pods.yaml", string(placed))
	c.InForce(2)
	for _, n := range []*box.Box{n3, n1, n2} {
		n.Restart(t, "--identity-store=local")
	}
	count()
}

// newLabelsAreRefused gives the pod mover other labels while the store is away. n3 keeps the
// store's entry, so only the VNI can tell it.
func newLabelsAreRefused(t *testing.T, c *box.Cluster) {
	n3, server, mover := c.Boxes[2], c.Record.Pods[2], c.Record.Pods[3]
	text, err := os.ReadFile(filepath.Join(n3.Source, "mover.yaml"))
	require.NoError(t, err)
	receiver := tunnelPair{pair: pair{n1: n3}}
	from, to, before := udp(t, mover.Netns, mover.Addresses[0], 0), udp(t, server.Netns, server.Addresses[0], 0), receiver.dropped(t, drop.TunnelIdentity)
	n3.Write("mover.yaml", strings.Replace(string(text), "pod: foe", "pod: server", 1))
	n3.Eventually("the new number is refused", func() bool { send(t, from, to, "?"); return receiver.dropped(t, drop.TunnelIdentity) > before })
}
