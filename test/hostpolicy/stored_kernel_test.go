package hostpolicy

import (
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/cli/lab"
	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/test/box"
	"github.com/weirnet/weir/test/kube/apiserver"
)

// The outside host has the API server. By IPv4 it is another node, and by IPv6 in an allowed block.
func TestARebootedNodeEnforcesItsPolicyWithoutTheAPIServer(t *testing.T) {
	env := testutils.Kernel(t, apiserver.Needs("nft")...)
	b := box.Start(t, box.Options{BPFRoot: env.BPFRoot, Hosts: []lab.Host{outside},
		AgentFlags: []string{"--host-policy=enforce", "--host-policy-grace=0", "--conntrack-entries=8192"}})
	out := end{b.Record.Hosts[0].Netns, outside.Addresses}
	node := end{b.Node(), []netip.Addr{lab.NodeAddr(out.addrs[0]), lab.NodeAddr(out.addrs[1])}}
	b.Serve(node.ns, ssh, web)
	api := apiserver.Start(t, apiserver.Options{Netns: string(out.ns), Addr: out.addrs[0]})
	api.Apply("{apiVersion: v1, kind: Node, metadata: {name: box, labels: {role: guarded}}}\n---\n" +
		"{apiVersion: v1, kind: Node, metadata: {name: peer}, status: {addresses: [{type: InternalIP, address: 203.0.113.9}]}}")
	admit := func(port string) {
		ports := "toPorts: [{ports: [{port: '" + port + "'}]}]"
		b.Write("host.yaml", hostPolicy("{matchLabels: {role: guarded}}",
			"egress: [{}], ingress: [{fromEntities: [remote-node], "+ports+"}, {fromCIDR: ['2001:db8::/64'], "+ports+"}]"))
	}
	file := filepath.Join(b.Dir(), "data", "host-policy-boot.json")
	awaitStored := func(port string) {
		b.Eventually("the policy is stored", func() bool {
			text, _ := os.ReadFile(file)
			return strings.Contains(string(text), `"port":`+port+",") && strings.Contains(string(text), "203.0.113.9")
		})
	}
	rebootWithoutServer := func(meanwhile func()) {
		require.NoError(t, b.KillAgent())
		require.Equal(t, "<nil>", run(node.ns, append([]string{b.Record.Agent, "cleanup", "--keep-data"}, b.Record.AgentArgs...)...))
		box.Sh(t, out.ns, `nft 'table ip away { chain i { type filter hook input priority 0; iifname != "lo" tcp dport 6443 reject with tcp reset; }; }'`)
		meanwhile()
		require.NoError(t, b.StartAgent())
	}
	serverReturns := func() {
		box.Sh(t, out.ns, "nft delete table ip away")
		require.NoError(t, box.WaitReady(b.Socket()))
		require.NotRegexp(t, "before the reboot|may be open", weir(t, b, "status"))
	}
	admitsOnly := func(open, closed lab.Port) {
		t.Helper()
		allowed(t, b, flows(out, node, open))
		denied(t, flows(out, node, closed), flows(node, out, web))
	}
	admit("80")
	b.Restart(t, "--kubeconfig="+api.Admin)
	awaitStored("80")

	rebootWithoutServer(func() { allowed(t, b, flows(out, node, ssh)) })
	says(t, b, "status", "from before the reboot")
	admitsOnly(web, ssh)
	require.NoError(t, b.KillAgent())
	admitsOnly(web, ssh)
	admit("22")
	require.NoError(t, b.StartAgent())
	says(t, b, "status", "from before the reboot")
	admitsOnly(web, ssh)
	serverReturns()
	admitsOnly(ssh, web)
	awaitStored("22")

	rebootWithoutServer(func() { require.NoError(t, os.WriteFile(file, []byte("{}"), 0o600)) })
	says(t, b, "status", "the node may be open")
	serverReturns()
	admitsOnly(ssh, web)
	awaitStored("22")
	b.Write("host.yaml", hostPolicy("{matchLabels: {role: other}}", "ingress: [{}]"))
	b.Eventually("a withdrawn policy is not stored", func() bool { _, err := os.Stat(file); return os.IsNotExist(err) })
}
