package hostpolicy

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/cli/lab"
	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/test/box"
	"github.com/weirnet/weir/test/kube/apiserver"
)

func TestG12G13G15G16WithNativeRouting(t *testing.T) {
	twoNodes(t, testutils.Kernel(t, testutils.Tool("nft")), "")
}

// The pods reach each other through the tunnel under a deny-all host policy, and no packet from
// the tunnel escapes it.
func TestG12G13G15G16WithATunnelAndEtcd(t *testing.T) {
	etcd := apiserver.Program("etcd")
	twoNodes(t, testutils.Kernel(t, testutils.Tool("nft"), testutils.Tool(etcd)), etcd, "--routing=vxlan")
}

// twoNodes has a pod on each node. Both pods have the labels that the policy asks of nodes.
func twoNodes(t *testing.T, env *testutils.Env, etcd string, flags ...string) {
	specs := lab.NodeSpecs(2)
	c := box.StartCluster(t, box.Options{
		BPFRoot: env.BPFRoot, Etcd: etcd, Hosts: []lab.Host{outside}, AgentFlags: append(flags, "--host-policy=enforce", "--host-policy-grace=0", "--masquerade=nftables"),
		Files: map[string]string{"a.yaml": box.PodYAML("t", "a", "role=edge", ""), "b.yaml": box.PodYAML("t", "b", "role=lb", "")},
	}, specs, lab.Pod{Namespace: "t", Name: "a", Ports: ports}, lab.Pod{Namespace: "t", Name: "b", Ports: ports})
	agent, pods := c.Boxes[0], c.Record.Pods
	n1, n2, out := end{agent.Node(), specs[0].Uplink}, end{c.Boxes[1].Node(), specs[1].Uplink}, end{c.Record.Hosts[0].Netns, outside.Addresses}
	a, b := end{pods[0].Netns, pods[0].Addresses}, end{pods[1].Netns, pods[1].Addresses}
	agent.Serve(n1.ns, ports...)
	agent.Serve(n2.ns, ports...)
	require.NotContains(t, weir(t, agent, "status"), "host-policy")
	label := func(role string) {
		nodes, err := lab.NodeObjects(specs)
		require.NoError(t, err)
		agent.Write(lab.NodesFile, strings.NewReplacer("name: n1", "name: n1\n    labels: {role: "+role+"}", "name: n2", "name: n2\n    labels: {role: lb}").Replace(nodes))
	}
	wanted := [][]lab.Result{
		flows(n2, n1, ssh), flows(b, n1, web), flows(n1, b, web),
		flows(a, b, ports...), flows(b, a, ports...), flows(a, out, ports...), flows(a, n2, ports...), // not the node's own traffic
	}
	unwanted := [][]lab.Result{
		flows(a, gateway(agent, a), ports...), flows(a, n1, ssh), // G12
		flows(b, n1, ssh, ntp), // G13, G15: a remote pod is neither its node, nor a node with its labels
		flows(n2, n1, web, ntp), flows(out, n1, ports...), flows(n1, n2, ports...), flows(n1, b, ssh), flows(n1, a, web),
	}

	// G16: the node gets its label after the policy, loses it, and gets it again.
	agent.Write("host.yaml", hostPolicy("{matchLabels: {role: edge}}", `ingress: [
  {fromNodes: [{matchLabels: {role: lb}}], toPorts: [{ports: [{port: "22"}]}]},
  {fromEndpoints: [{matchLabels: {role: lb}}], toPorts: [{ports: [{port: "80"}]}]}],
  egress: [{toEndpoints: [{matchLabels: {role: lb}}], toPorts: [{ports: [{port: "80"}]}]}]`))
	for range 2 {
		label("none")
		c.InForce(1)
		allowed(t, agent, unwanted...)
		label("edge")
		c.InForce(1)
		says(t, agent, "why t/b node:n1:22", ": deny", "the node is selected by")
		denied(t, unwanted...)
		allowed(t, agent, wanted...)
	}
	says(t, agent, "observe --port 22 --from 198.19.0.2 --to 198.19.0.1 --type verdict", "CiliumClusterwideNetworkPolicy host ingress[0]")

	established := dial(t, n2, n1, ssh)
	agent.Write("host.yaml", hostPolicy("{}", "ingress: [{}], egress: [{}]"))
	c.InForce(1)
	agent.Restart(t)
	denied(t, wanted[0], wanted[1], wanted[2], wanted[6])
	allowed(t, agent, wanted[3:6]...)
	require.NoError(t, echo(100000, established...))
}
