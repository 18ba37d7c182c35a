package hostpolicy

import (
	"fmt"
	"maps"
	"net/netip"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/cli/lab"
	"github.com/weirnet/weir/pkg/bpf"
	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/maps/lxcmap"
	"github.com/weirnet/weir/pkg/maps/policymap"
	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/pkg/testutils/testmode"
	"github.com/weirnet/weir/test/box"
)

// linesOfNode returns whether each line of the node's policy denies; nil: the kernel enforces none.
func linesOfNode(t *testing.T, b *box.Box) map[policymap.Key]bool {
	root := bpf.Root{Path: b.Record.BPFRoot}
	words, err := lxcmap.OpenConfig(root)
	require.NoError(t, err)
	defer words.Close()
	policies, err := policymap.OpenReader(root)
	require.NoError(t, err)
	defer policies.Close()
	flags, err := words.Host()
	require.NoError(t, err)
	if flags != (lxcmap.Host{On: true}) {
		return nil
	}
	slot, _, err := words.Policy(lxcmap.NodeID)
	require.NoError(t, err)
	lines, err := policies.Dump(slot)
	require.NoError(t, err)
	denies := map[policymap.Key]bool{}
	for k, e := range lines {
		denies[k] = e.Deny
	}
	return denies
}

// The node's role chooses its policy, and changes with each boot. The node learns it before the
// agent starts, afterwards, or twice. A reboot here takes away all but the data directory.
func TestT20AfterARebootTheMapIsThatOfTheNodesLabels(t *testing.T) {
	env := testutils.Kernel(t)
	roles, policies := []lab.Port{ssh, web}, ""
	for _, p := range roles {
		policies += fmt.Sprintf("---\n{apiVersion: cilium.io/v2, kind: CiliumClusterwideNetworkPolicy, metadata: {name: p%d}, "+
			"spec: {nodeSelector: {matchLabels: {role: p%[1]d}}, ingress: [{fromEntities: [world], toPorts: [{ports: [{port: '%[1]d'}]}]}]}}\n", p.Port)
	}
	b := box.Start(t, box.Options{BPFRoot: env.BPFRoot, Hosts: []lab.Host{outside}, Files: map[string]string{"host.yaml": policies},
		AgentFlags: []string{"--host-policy=enforce", "--host-policy-grace=0", "--conntrack-entries=8192"}})
	out := end{b.Record.Hosts[0].Netns, outside.Addresses}
	node := end{b.Node(), []netip.Addr{lab.NodeAddr(out.addrs[0]), lab.NodeAddr(out.addrs[1])}}
	b.Serve(node.ns, roles...)
	label := func(role lab.Port) {
		b.Write("node.yaml", fmt.Sprintf("{apiVersion: v1, kind: Node, metadata: {name: box, labels: {role: p%d}}}", role.Port))
	}
	want := map[lab.Port]map[policymap.Key]bool{}
	for _, role := range roles {
		label(role)
		b.Eventually("the role is in force", func() bool {
			want[role] = linesOfNode(t, b)
			denies, has := want[role][policymap.Key{Identity: uint32(identity.ReservedWorldIPv4), Protocol: uint8(role.Proto), Port: role.Port, PortBits: 16}]
			return has && !denies
		})
	}
	boots := 3
	if testmode.Long() {
		boots = 50
	}
	for boot := range boots {
		role, former := roles[boot%2], roles[1-boot%2]
		require.NoError(t, b.KillAgent())
		require.Equal(t, "<nil>", run(node.ns, append([]string{b.Record.Agent, "cleanup", "--keep-data"}, b.Record.AgentArgs...)...))
		allowed(t, b, flows(out, node, roles...))
		switch boot % 3 {
		case 0:
			label(role)
			b.Restart(t)
			require.Equal(t, want[role], linesOfNode(t, b), "boot %d", boot)
		case 1:
			b.Write("node.yaml", "{apiVersion: v1, kind: Namespace, metadata: {name: no-node}}")
			b.Restart(t)
			b.Settle()
			require.Equal(t, want[former], linesOfNode(t, b), "boot %d: the last labels count until the Node object comes", boot)
			label(role)
		case 2:
			require.NoError(t, b.StartAgent())
			label(role)
			label(former)
			require.NoError(t, box.WaitReady(b.Socket()))
			label(role)
		}
		b.Settle()
		b.Eventually(fmt.Sprintf("the map is right after boot %d", boot), func() bool { return maps.Equal(want[role], linesOfNode(t, b)) })
		allowed(t, b, flows(out, node, role))
		denied(t, flows(out, node, former))
	}
}
