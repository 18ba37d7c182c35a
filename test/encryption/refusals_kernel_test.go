package encryption

import (
	"os/exec"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/cli/lab"
	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/test/box"
)

func TestAnAgentRefusesSettingsThatWouldCutItOff(t *testing.T) {
	env := testutils.Kernel(t, tools...)
	c := box.StartCluster(t, box.Options{BPFRoot: env.BPFRoot, Encryption: true, Files: map[string]string{"a.yaml": box.PodYAML("t", "a", "", "")},
		AgentFlags: []string{"--routing=vxlan"}}, lab.NodeSpecs(1))
	n := c.Boxes[0]
	require.NoError(t, n.KillAgent())
	box.Sh(t, n.Node(), "ip link add private up type veth; ip address add 172.30.0.1/24 dev private")
	specs := lab.NodeSpecs(1)
	specs[0].Uplink = append(specs[0].Uplink, addresses("172.30.0.1")...)
	(&site{n1: n}).setNodes(t, specs...)
	run := func(command, flags string) (string, error) {
		args := append(append(strings.Fields(command), n.Record.AgentArgs...), strings.Fields("--encryption=wireguard "+flags)...)
		return box.OutputIn(n.Node(), exec.CommandContext(t.Context(), n.Record.Agent, args...))
	}
	for flags, want := range map[string]string{
		"--pod-cidrs=198.18.0.0/15": "198.18.0.0/15 contains 198.19.0.0/24 of link eth0",
		"--pod-cidrs=172.16.0.0/12": "172.16.0.0/12 contains the address 172.30.0.1 of n1",
		"--mtu=1380":                "leaves 1270 of the MTU 1380, and IPv6 pods need 1280",
	} {
		out, err := run("", flags)
		require.Error(t, err)
		assert.Contains(t, out, want)
	}
	assert.NotRegexp(t, "unreachable 1[79]|lookup 88", box.Sh(t, n.Node(), "ip route; ip rule"))

	out, _ := run("preflight", "")
	assert.Regexp(t, `ok +WireGuard +(wireguard-go|the kernel) provides it`, out)

	t.Run("an agent that never got a key is undone", func(t *testing.T) {
		n.Restart(t, "--encryption=wireguard", "--public-key-dir=/dev/null/keys")
		n.AwaitWarning(t, "cannot be read from the folder /dev/null/keys")
		const routing = "ip rule; ip route show table all"
		require.Contains(t, box.Sh(t, n.Node(), routing), "unreachable default table 88")
		n.Restart(t, "--encryption=off")
		assert.NotRegexp(t, "(table|lookup) 88|10.77.0.0/16", box.Sh(t, n.Node(), routing))
	})
}
