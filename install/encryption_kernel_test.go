package install

import (
	"os/exec"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/test/kube/apiserver"
)

const encryptedValues = "{identityStore: local, agent: {settings: {encryption: wireguard, pod-cidrs: [10.244.0.0/16]}}}"

func TestEncryptionImpliesTheTunnelAndTheRightsForKeys(t *testing.T) {
	assert.Equal(t, "vxlan", agentConfig(t, encryptedValues).Routing)
	text := mustRender(t, encryptedValues)
	for _, part := range []string{"encryption: wireguard", "weir-own-node", "--own-kinds", "/var/run/netns"} {
		assert.Contains(t, text, part)
	}
	assert.NotContains(t, mustRender(t, "agent: {settings: {encryption: off}}"), "vxlan")

	for values, advice := range map[string]string{
		"encryption: wireguard":              "podCIDRs",
		"encryption: true":                   "wireguard, migrate or off",
		"encryption: migrate, chained: true": "leave encryption off",
	} {
		out, err := render(t, "agent: {settings: {"+values+"}}")
		require.Error(t, err, values)
		assert.Contains(t, out, advice)
	}
}

func TestTheChartRefusesChangesOfEncryptionThatLosePackets(t *testing.T) {
	env := testutils.Kernel(t, apiserver.Needs("helm")...)
	s := apiserver.Start(t, apiserver.Options{Netns: env.Path()})
	for _, c := range []struct{ installed, values, advice string }{
		{"routing: native", "agent.settings.encryption=migrate", "first roll out routing=vxlan"},
		{"routing: vxlan", "agent.settings.encryption=wireguard", "first roll out agent.settings.encryption=migrate"},
		{"routing: vxlan", "agent.settings.encryption=migrate", ""},
		{"{routing: vxlan, encryption: migrate}", "agent.settings.encryption=wireguard", ""},
		{"{routing: vxlan, encryption: wireguard}", "agent.settings.encryption=wireguard", ""},
		{"{routing: vxlan, encryption: wireguard}", "routing=vxlan", "--reuse-values to keep wireguard"},
		{"{routing: vxlan, encryption: wireguard}", "agent.settings.encryption=migrate", ""},
		{"{routing: vxlan, encryption: migrate}", "agent.settings.encryption=off,routing=native", "add --set routing=vxlan"},
		{"{routing: vxlan, encryption: migrate}", "agent.settings.encryption=off", ""},
		{"routing: auto", "agent.settings.encryption=migrate", "first roll out routing=vxlan"},
		{"{routing: vxlan, encryption: migrate}", "agent.settings.encryption=off,routing=vxlan", ""},
	} {
		s.Apply(`{apiVersion: v1, kind: ConfigMap, metadata: {name: weir, namespace: kube-system}, data: {weir.yaml: "` + c.installed + `"}}`)
		out, err := exec.CommandContext(t.Context(), "nsenter", "--net="+env.Path(), apiserver.Program("helm"), "template", "weir", "chart", "--kubeconfig="+s.Admin,
			"-n", "kube-system", "--dry-run=server", "--take-ownership", "--set=agent.settings.pod-cidrs={10.244.0.0/16},"+c.values).CombinedOutput()
		assert.Equal(t, c.advice != "", err != nil, "%+v\n%.500s", c, out)
		assert.Contains(t, string(out), c.advice)
	}
}
