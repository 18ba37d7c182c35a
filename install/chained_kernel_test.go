package install

import (
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"sigs.k8s.io/yaml"

	agent "github.com/weirnet/weir/daemon/cmd"
	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/test/box"
	"github.com/weirnet/weir/test/kube/apiserver"
)

const chainedValues = "agent: {settings: {chained: true}}"

func TestOneValueChoosesChainedMode(t *testing.T) {
	text := mustRender(t, chainedValues)
	assert.NotContains(t, text, "portmap")
	assert.Contains(t, text, "--cni-merged-copy=true", "the runtimes are not known")

	_, configMap, _ := strings.Cut(text, "kind: ConfigMap\n")
	var object struct{ Data map[string]string }
	require.NoError(t, yaml.Unmarshal([]byte(configMap), &object))
	file := filepath.Join(t.TempDir(), "weir.yaml")
	require.NoError(t, os.WriteFile(file, []byte(object.Data["weir.yaml"]), 0o600))
	_, err := agent.Load([]string{"--cni-merged-copy=true"}, []string{"WEIR_CONFIG=" + file, "WEIR_NODE_NAME=n1"})
	require.NoError(t, err)

	out, err := render(t, chainedValues, "--set=routing=vxlan")
	require.Error(t, err)
	assert.Contains(t, out, "at their defaults")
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
	run := func(args ...string) (string, error) {
		out, err := exec.CommandContext(t.Context(), "nsenter", append([]string{"--net=" + env.Path()}, args...)...).CombinedOutput()
		return string(out), err
	}
	template := func(chained bool) string {
		out, _ := run(apiserver.Program("helm"), "template", "weir", "chart", "--kubeconfig="+s.Admin, "-n", "kube-system",
			"--dry-run=server", fmt.Sprint("--set=agent.settings.chained=", chained))
		return out
	}

	for i, runtime := range []string{"containerd://2.1.0-k3s1", "containerd://2.0.5", "cri-o://1.34.0"} {
		code, answer := s.Do(http.MethodPost, "/api/v1/nodes", fmt.Sprintf("metadata: {name: n%d}\nstatus: {nodeInfo: {containerRuntimeVersion: %q}}", i, runtime))
		require.Equal(t, http.StatusCreated, code, answer)
		assert.Contains(t, template(true), fmt.Sprint("--cni-merged-copy=", i > 0), runtime)
		s.Do(http.MethodDelete, "/api/v1/nodes/n1", "")
	}

	s.Apply(`{apiVersion: v1, kind: ConfigMap, metadata: {name: weir, namespace: kube-system}, data: {weir.yaml: "ipam: kubernetes"}}`)
	assert.Contains(t, template(true), "there is no plugin to follow")
	s.Apply(mustRender(t, chainedValues))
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
