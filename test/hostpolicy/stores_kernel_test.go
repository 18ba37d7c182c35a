package hostpolicy

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/cli/lab"
	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/test/box"
	"github.com/weirnet/weir/test/kube/apiserver"
)

// The stores run on the outside host. A new agent must open new connections to them.
func TestAnAgentReachesItsStoresUnderDenyAll(t *testing.T) {
	env := testutils.Kernel(t, apiserver.Needs("nft", "curl")...)
	b := box.Start(t, box.Options{BPFRoot: env.BPFRoot, Hosts: []lab.Host{outside}, AgentFlags: []string{"--host-policy=enforce", "--host-policy-grace=0"}})
	out := end{b.Record.Hosts[0].Netns, outside.Addresses[:1]}
	node := end{b.Node(), []netip.Addr{lab.NodeAddr(out.addrs[0])}}
	api := apiserver.Start(t, apiserver.Options{Netns: string(out.ns), Addr: out.addrs[0]})
	b.Serve(node.ns, ssh)
	session := dial(t, out, node, ssh)
	dial(t, node, out, lab.Port{Proto: ssh.Proto, Port: 6443})

	// Without TLS, etcd listens and is asked only on loopback addresses.
	for ns, rules := range map[lab.Netns]string{
		node.ns: "chain o { type nat hook output priority -100; tcp dport 2379 dnat to 203.0.113.9; }; chain p { type nat hook postrouting priority 100; tcp dport 2379 masquerade; }",
		out.ns:  "chain i { type nat hook prerouting priority -100; tcp dport 2379 dnat to 127.0.0.1; }",
	} {
		require.Equal(t, "<nil>", run(ns, "sh", "-ec", "echo 1 >/proc/sys/net/ipv4/conf/all/route_localnet; nft 'table ip etcd { "+rules+"; }'"))
	}

	b.Write("host.yaml", hostPolicy("{}", "ingress: [{}], egress: [{}]"))
	b.InForce(1)
	require.NoError(t, b.KillAgent())
	api.Apply("{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {name: news, namespace: default}, spec: {podSelector: {}}}")
	b.Restart(t, "--kubeconfig="+api.Admin, "--identity-store=etcd", "--etcd-endpoints=http://127.0.0.1:2379")
	says(t, b, "policy list", "news")
	b.Eventually("etcd has keys of the agent", func() bool {
		const weirKeys = `{"key": "d2Vpci8=", "range_end": "d2VpcjA="}` // from weir/ to weir0
		return strings.Contains(run(out.ns, "curl", "--noproxy", "*", "-s", "-m5", "-d", weirKeys, "http://127.0.0.1:2379/v3/kv/range"), `"kvs"`)
	})
	require.Contains(t, run(node.ns, "timeout", "0.5", "bash", "-c", ": </dev/tcp/203.0.113.9/6443"), "exit status 124", "another process of the node")
	denied(t, flows(out, node, ssh))
	require.NoError(t, echo(1000, session...))
}
