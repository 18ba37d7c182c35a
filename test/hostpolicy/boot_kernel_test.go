package hostpolicy

import (
	"net"
	"net/netip"
	"slices"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/cli/lab"
	"github.com/weirnet/weir/pkg/datapath/attach"
	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/test/box"
)

func TestDeniedConnectionsFromBetweenBootAndStartAreReset(t *testing.T) {
	env := testutils.Kernel(t, testutils.Tool("nft"))
	policy := hostPolicy("{}", `ingress: [{fromCIDR: [203.0.113.0/24, "2001:db8::/64"], toPorts: [{ports: [{port: "80"}]}]}],
  egress: [{toEntities: [world], toPorts: [{ports: [{port: "22"}]}]}]`)
	b := box.Start(t, box.Options{BPFRoot: env.BPFRoot, Hosts: []lab.Host{outside}, Files: map[string]string{"host.yaml": policy},
		AgentFlags: []string{"--host-policy=enforce", "--host-policy-grace=0", "--conntrack-entries=8192"}})
	out := end{b.Record.Hosts[0].Netns, outside.Addresses}
	node := end{b.Node(), []netip.Addr{lab.NodeAddr(out.addrs[0]), lab.NodeAddr(out.addrs[1])}}
	b.Serve(node.ns, ssh, web)
	b.Serve(out.ns, ssh, web)
	require.NoError(t, b.KillAgent())
	require.Equal(t, "<nil>", run(node.ns, append([]string{b.Record.Agent, "cleanup", "--keep-data"}, b.Record.AgentArgs...)...))

	box.Sh(t, node.ns, "nft 'table inet proxy { chain out { type nat hook output priority -100; tcp dport 2222 dnat to :22; }; }'")
	good := slices.Concat(dial(t, out, node, web), dial(t, node, out, ssh), dial(t, node, node, ssh), dial(t, node, out, lab.Port{Proto: ssh.Proto, Port: 2222}))
	var ofAgent net.Conn
	require.NoError(t, node.ns.Do(func() (err error) {
		ofAgent, err = attach.DialAsAgent(t.Context(), "tcp", netip.AddrPortFrom(out.addrs[0], web.Port).String())
		return err
	}))
	t.Cleanup(func() { _ = ofAgent.Close() })
	good = append(good, ofAgent)
	inbound, outbound := dial(t, out, node, ssh), dial(t, node, out, web)
	require.NoError(t, echo(1, slices.Concat(good, inbound, outbound)...))

	b.Restart(t)
	for i := range node.addrs {
		require.ErrorIs(t, echo(1, inbound[i]), syscall.ECONNRESET)
		require.ErrorIs(t, echo(1, outbound[i]), syscall.ECONNABORTED)
	}
	require.NoError(t, echo(1, good...))

	b.Write("host.yaml", hostPolicy("{}", "ingress: [{}], egress: [{}]"))
	b.InForce(1)
	b.Restart(t)
	require.NoError(t, echo(1, good...), "a mere restart ends no connection")
}
