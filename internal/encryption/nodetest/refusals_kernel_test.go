package nodetest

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
	run := func(command, flags string) (out []byte, err error) {
		args := append(append(strings.Fields(command), n.Record.AgentArgs...), strings.Fields("--encryption=wireguard "+flags)...)
		err = n.Node().Do(func() (err error) {
			out, err = exec.CommandContext(t.Context(), n.Record.Agent, args...).CombinedOutput()
			return err
		})
		return out, err
	}
	for flags, want := range map[string]string{
		"--pod-cidrs=198.18.0.0/15": "198.18.0.0/15 contains 198.19.0.0/24 of link eth0",
		"--mtu=1380":                "leaves 1270 of the MTU 1380, and IPv6 pods need 1280",
	} {
		out, err := run("", flags)
		require.Error(t, err)
		assert.Contains(t, string(out), want)
	}
	assert.NotRegexp(t, "198.18.0.0|lookup 88", box.Sh(t, n.Node(), "ip route; ip rule"))

	out, _ := run("preflight", "")
	assert.Regexp(t, `ok +WireGuard +(wireguard-go|the kernel) provides it`, string(out))
}
