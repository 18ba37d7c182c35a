package install

import (
	"regexp"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/test/box"
	"github.com/weirnet/weir/test/kube/apiserver"
)

func TestHelmKeepsTheRoutingOfAnInstallationAndGivesANewOneTheTunnel(t *testing.T) {
	assert.Equal(t, "auto", agentConfig(t, "").Routing, "a rendering leaves the choice to the agents")
	assert.NotContains(t, mustRender(t, chainedValues), "routing")

	env := testutils.Kernel(t, apiserver.Needs("helm")...)
	s := apiserver.Start(t, apiserver.Options{Netns: env.Path()})
	routing := func(values string) string {
		out := box.Must(t, box.CommandIn(t.Context(), env.Path(), apiserver.Program("helm"), "template", "weir", "chart", "--kubeconfig="+s.Admin,
			"-n", "kube-system", "--dry-run=server", "--take-ownership", "--set="+values))
		found := regexp.MustCompile(`(?m)^    routing: (\w+)$`).FindStringSubmatch(out)
		require.NotNil(t, found, out)
		return found[1]
	}
	install := func(name, key, value string) {
		s.Apply(`{apiVersion: v1, kind: ConfigMap, metadata: {name: ` + name + `, namespace: kube-system}, data: {` + key + `: "` + value + `"}}`)
	}

	assert.Equal(t, "vxlan", routing(""))
	for _, installed := range []string{"native", "vxlan", "auto"} {
		install("weir", "weir.yaml", "routing: "+installed)
		assert.Equal(t, installed, routing(""))
	}
	assert.Equal(t, "native", routing("routing=native"))

	install("weir-routing", "routing", "vxlan")
	assert.Equal(t, "vxlan", routing(encryptionSpellings[0]), "the agents have chosen the tunnel, so encryption may begin")
}
