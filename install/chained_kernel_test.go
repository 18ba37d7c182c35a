package install

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/test/box"
	"github.com/weirnet/weir/test/kube/apiserver"
)

const chainedValues = "agent: {settings: {chained: true}}"

func TestOneValueChoosesChainedMode(t *testing.T) {
	text := mustRender(t, chainedValues)
	assert.NotContains(t, text, "portmap")
	assert.NotContains(t, text, "merged-copy", "each agent chooses")
	assert.NotRegexp(t, `hostPath.*cni`, text, "the kubelet would create the folder")
	assert.Contains(t, text, "/host/root/run/docker/netns")
	assert.Equal(t, "/etc/cni/net.d", agentConfig(t, chainedValues).CNIConfDir)

	out, err := render(t, chainedValues, "--set=routing=vxlan")
	require.Error(t, err)
	assert.Contains(t, out, "at their defaults")
}

func TestGivenFoldersReachTheAgent(t *testing.T) {
	const values = "{chained: {enabled: true}, cni: {confDir: /conf, binDir: /plugins}, agent: {settings: {chained-netns-dirs: [/netns]}}}"
	text := mustRender(t, values)
	assert.Contains(t, text, "cni-conf-dir: /conf")
	assert.Contains(t, text, `{name: WEIR_CNI_BIN_DIR, value: "/plugins"}`)
	assert.NotContains(t, text, "WEIR_CHAINED_NETNS_DIRS", "it would win over the setting")
}

func TestOutsideKubeSystemCriticalPodsGetAQuota(t *testing.T) {
	env := testutils.Kernel(t, apiserver.Needs("helm")...)
	assert.NotContains(t, mustRender(t, chainedValues), "ResourceQuota")
	quota, err := render(t, chainedValues, "--namespace=default", "--show-only=templates/quota.yaml")
	require.NoError(t, err, quota)
	assert.Contains(t, quota, "[system-node-critical, system-cluster-critical]")
	apiserver.Start(t, apiserver.Options{Netns: env.Path()}).Apply(quota)
}

func TestTheChartRefusesHalfChosenChainedModes(t *testing.T) {
	for settings, advice := range map[string]string{
		"chained-mode: audit":                    "add chained.enabled=true",
		"chained: true, chained-mode: enforcing": "audit or enforce",
	} {
		out, err := render(t, "agent: {settings: {"+settings+"}}")
		require.Error(t, err)
		assert.Contains(t, out, advice)
	}
}

func TestTheChainedChartOnAnAPIServer(t *testing.T) {
	operator := box.Binary(t, "weir-operator")
	env := testutils.Kernel(t, apiserver.Needs("helm")...)
	s := apiserver.Start(t, apiserver.Options{Netns: env.Path()})
	run := func(program string, args ...string) (string, error) {
		out, err := box.CommandIn(t.Context(), env.Path(), program, args...).CombinedOutput()
		return string(out), err
	}
	template := func(chained bool) string {
		out, _ := run(apiserver.Program("helm"), "template", "weir", "chart", "--kubeconfig="+s.Admin, "-n", "kube-system",
			"--dry-run=server", fmt.Sprint("--set=agent.settings.chained=", chained))
		return out
	}

	s.Apply(`{apiVersion: v1, kind: ConfigMap, metadata: {name: weir, namespace: kube-system}, data: {weir.yaml: "ipam: kubernetes"}}`)
	assert.Contains(t, template(true), "there is no plugin to follow")
	s.Apply(mustRender(t, chainedValues+"\nchained: {uninstallHook: always}"))
	assert.Contains(t, template(false), "add --reuse-values")

	// The test plays the controller of DaemonSets.
	account := "--kubeconfig=" + s.Kubeconfig("system:serviceaccount:kube-system:weir-uninstall")
	uninstall := func(generation, nodes, ready int) (string, error) {
		_, err := s.Kubectl("", "-n", "kube-system", "patch", "daemonset/weir-uninstall", "--subresource=status", "-p", fmt.Sprintf(
			"status: {observedGeneration: %d, desiredNumberScheduled: %d, updatedNumberScheduled: %[2]d, numberReady: %d}", generation, nodes, ready))
		require.NoError(t, err)
		return run(operator, "uninstall", "--timeout=0", account)
	}
	out, _ := uninstall(1, 0, 0)
	assert.Contains(t, out, "has not started the cleanup")
	out, _ = uninstall(2, 3, 2)
	assert.Contains(t, out, "only 2 of 3 nodes are clean")
	out, err := uninstall(2, 3, 3)
	require.NoError(t, err, out)
}
