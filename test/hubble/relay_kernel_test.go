package hubble

import (
	"encoding/json"
	"net"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/api/v1/gen"
	"github.com/weirnet/weir/cli/lab"
	"github.com/weirnet/weir/pkg/flow/transport"
	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/test/box"
)

const closeC = `apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: closed, namespace: t}
spec: {podSelector: {matchLabels: {pod: c}}}
---
apiVersion: cilium.io/v2
kind: CiliumNetworkPolicy
metadata: {name: out, namespace: t}
spec:
  endpointSelector: {matchLabels: {pod: a}}
  egress: [{toEndpoints: [{matchLabels: {pod: b}}]}]
`

func TestStep8TheRelayOverThreeNodes(t *testing.T) {
	env := testutils.Kernel(t, testutils.Tool("nft"), testutils.Tool("ip"), testutils.Tool("curl"))
	authority, certs := t.TempDir(), t.TempDir()
	issue := func(flags ...string) {
		require.Contains(t, run(t, lab.Netns(env.Path()), box.Binary(t, "weir-operator"), append([]string{"certs", "--authority", authority, certs}, flags...)...), "tls.crt")
	}
	issue()
	files := map[string]string{"policy.yaml": closeC}
	var pods []lab.Pod
	for _, name := range []string{"a", "b", "c"} {
		files[name+".yaml"], pods = box.PodYAML("t", name, "", ""), append(pods, lab.Pod{Namespace: "t", Name: name})
	}
	c := box.StartCluster(t, box.Options{
		BPFRoot: env.BPFRoot, Files: files, AgentFlags: []string{"--hubble-listen-address=[::]:4244", "--hubble-tls-dir=" + certs},
	}, lab.NodeSpecs(3), pods...)
	n1, n2, weir := c.Boxes[0], c.Boxes[1], box.Binary(t, "weir")
	send := func(from, to int, port uint16) func() {
		return func() {
			require.NoError(t, c.Record.Pods[from].Netns.Do(func() error {
				conn, err := net.Dial("udp", netip.AddrPortFrom(c.Record.Pods[to].Addresses[0], port).String())
				if err == nil {
					defer conn.Close()
					_, err = conn.Write([]byte("x"))
				}
				return err
			}))
		}
	}

	// The agent that lists the nodes is the one that is killed later.
	background(t, n1.Node(), "weir-relay", "--peer-service=198.19.0.2:4244", "--tls-dir="+certs, "--node-timeout=1m").await("nodes=3")
	const viaRelay = "--server=127.0.0.1:4245"
	followed := background(t, n1.Node(), "weir", "observe", viaRelay, "-f")
	followed.await(`t/a:\d+ -> t/b:1001 .*ingress allowed`, send(0, 1, 1001))
	followed.await(`t/c:1002 .*ingress denied.*t/closed`, send(1, 2, 1002))
	followed.await(`t/a:1003 .*ingress allowed`, send(2, 0, 1003))

	// The history is in order across nodes. Within one, two CPUs may swap events.
	var last, denied gen.Event
	nodes := map[string]bool{}
	for line := range strings.Lines(run(t, n1.Node(), weir, "observe", viaRelay, "--all", "--proto=udp", "--not", "--type=end", "-ojson")) {
		var e gen.Event
		require.NoError(t, json.Unmarshal([]byte(line), &e), line)
		require.True(t, e.Node == last.Node || !e.Time.Before(last.Time), line)
		if last, nodes[e.Node] = e, true; e.Rule.Kind == gen.RuleDefaultDeny {
			denied = e
		}
	}
	require.Len(t, nodes, 3)

	// An agent gives the same answer by REST, on its gRPC socket and on TCP.
	first := func(flags ...string) string {
		return run(t, n1.Node(), weir, append([]string{"observe", "--socket", n1.Socket(), "--first=1", "--port=1001", "-ojson"}, flags...)...)
	}
	require.Contains(t, first(), `"t/a"`)
	require.Equal(t, first(), first("--server=unix://"+n1.Dir()+"/run/hubble.sock"))
	require.Equal(t, first(), first("--server=198.19.0.1:4244", "--tls-dir="+certs, "--tls-server-name=weir-agent"))
	issue("--name=" + transport.AgentName + ",198.19.0.1") // a new certificate needs no restart
	require.Equal(t, first(), first("--server=198.19.0.1:4244", "--tls-dir="+certs))
	require.Contains(t, first("-ojsonpb"), `"pod_name":"a"`)

	ui := background(t, n1.Node(), "weir", "ui", viaRelay, "-n", "t")
	ui.await("/#namespace=t ")
	page := ui.url()
	ask := func(question string, flags ...string) string {
		return run(t, n1.Node(), "curl", append(flags, "-sS", "--noproxy", "*", page+"api/"+question)...)
	}
	require.Regexp(t, `policy.yaml.*matchLabels`, ask("flow?q="+denied.UUID))
	require.Regexp(t, `"pods": *\["t/c"\]`, ask("policies"))
	require.Regexp(t, `t/a.*t/b.*policy.swap.*t/c`, ask("endpoints?q=t/b"))
	require.Contains(t, ask("diff", "-d", "x"), "weir policy diff OLD NEW")

	// The packet never reaches the node of c, but the remedy has both ends.
	followed.await(`t/c:1008 .*egress denied`, send(0, 2, 1008))
	require.NoError(t, json.Unmarshal([]byte(run(t, n1.Node(), weir, "observe", viaRelay, "--last=1", "--port=1008", "-ojson")), &denied))
	require.Regexp(t, `name: allow-a-to-c.*---.*name: allow-c-from-a`, ask("flow?q="+denied.UUID))

	began := time.Now()
	followed.await(`t/a:1006 .*ingress allowed`, send(2, 0, 1006))
	usual, killed := time.Since(began), time.Now()
	require.NoError(t, n2.KillAgent())
	followed.await(`t/a:1004 .*ingress allowed`, send(2, 0, 1004))
	t.Logf("a flow of the other nodes arrived %s after the kill; before it, one took %s (polled every 100 ms)", time.Since(killed), usual)
	followed.await("node default/n2 is unavailable")
	require.Contains(t, run(t, n1.Node(), weir, "observe", viaRelay), "node default/n2 is unavailable")
	require.Regexp(t, `1002/UDP.*"unavailableNodes": *\["default/n2"\]`, ask("map"))
	require.Regexp(t, `default/n2", *"state": *"unavailable`, ask("status"))
	send(0, 1, 1007)() // its verdict waits in the kernel of n2
	require.NoError(t, n2.StartReady(box.WaitReady))
	followed.await(`(?s)node default/n2 is connected.*t/a:\d+ -> t/b:1007 UDP ingress allowed`)
	followed.await(`t/b:1005 .*ingress allowed`, send(0, 1, 1005))
	require.NoError(t, followed.stop())
}
