package nodetest

import (
	"net/netip"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/cli/lab"
	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/test/box"
	"github.com/weirnet/weir/test/kube/apiserver"
)

// The stores run on the outside host. A new agent must open new connections to them.
func TestAnAgentReachesItsStoresUnderDenyAll(t *testing.T) {
	env := testutils.Kernel(t, apiserver.Needs("nft")...)
	b := box.Start(t, box.Options{BPFRoot: env.BPFRoot, Hosts: []lab.Host{outside}, AgentFlags: []string{"--host-policy=enforce", "--host-policy-grace=0"}})
	out := end{b.Record.Hosts[0].Netns, outside.Addresses[:1]}
	node := end{b.Node(), []netip.Addr{lab.NodeAddr(out.addrs[0])}}
	api := apiserver.Start(t, apiserver.Options{Netns: string(out.ns), Addr: out.addrs[0]})
	b.Serve(node.ns, ssh)
	session := dial(t, out, node, ssh)
	dial(t, node, out, lab.Port{Proto: ssh.Proto, Port: 6443})

	b.Write("host.yaml", hostPolicy("{}", "ingress: [{}], egress: [{}]"))
	b.InForce(1)
	require.NoError(t, b.KillAgent())
	api.Apply("{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {name: news, namespace: default}, spec: {podSelector: {}}}")
	restart(t, b, "--kubeconfig="+api.Admin)
	says(t, b, "policy list", "news")
	require.Contains(t, run(node.ns, "timeout", "0.5", "bash", "-c", ": </dev/tcp/203.0.113.9/6443"), "exit status 124", "another process of the node")
	denied(t, flows(out, node, ssh))
	require.NoError(t, echo(1000, session...))
}
