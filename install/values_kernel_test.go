package install

import (
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/yaml"

	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/test/box"
	"github.com/weirnet/weir/test/kube/apiserver"
)

// Each pair has the named values, and the same as settings.
var (
	chainedSpellings = [2]string{
		"chained.enabled=true,chained.mode=enforce,chained.enforceNamespaces={a,b}",
		"agent.settings.chained=true,agent.settings.chained-mode=enforce,agent.settings.chained-enforce-namespaces={a,b}",
	}
	encryptionSpellings = [2]string{
		"encryption=migrate,podCIDRs={10.244.0.0/16}",
		"agent.settings.encryption=migrate,agent.settings.pod-cidrs={10.244.0.0/16}",
	}
)

func TestNamedValuesRenderTheSameAsSettingsWhichWin(t *testing.T) {
	with := func(values string) string {
		out, err := render(t, "", "--set="+values)
		require.NoError(t, err, out)
		return out
	}
	for _, pair := range [][2]string{
		chainedSpellings, encryptionSpellings,
		{"chained.enabled=true,chained.enforceNamespaces={}", "agent.settings.chained=true"},
		{"chained.enabled=true,agent.settings.chained=false", "agent.settings.chained=false"},
		{"encryption=wireguard,agent.settings.encryption=off", "agent.settings.encryption=off"},
	} {
		assert.Equal(t, with(pair[1]), with(pair[0]), pair[0])
	}
}

func TestBothSpellingsUpgradeEachReleaseWithReusedValues(t *testing.T) {
	env := testutils.Kernel(t, apiserver.Needs("helm")...)
	s := apiserver.Start(t, apiserver.Options{Netns: env.Path()})
	helm := func(args ...string) string {
		args = append([]string{"--kubeconfig=" + s.Admin, "-n", "kube-system"}, args...)
		return box.Must(t, box.CommandIn(t.Context(), env.Path(), apiserver.Program("helm"), args...))
	}
	upgrade := func(values string) string {
		_, objects, _ := strings.Cut(helm("upgrade", "weir", "chart", "--reuse-values", "--dry-run=server", "--set=relay.enabled=true,"+values), "HOOKS:")
		require.Contains(t, objects, "kind: DaemonSet")
		return objects
	}
	var chart string
	for _, release := range box.Releases(t) {
		chart = box.FormerSource(t, release) + "/install/chart"
		if _, err := os.Stat(chart); err != nil && strings.HasPrefix(release, box.FirstVersion) {
			continue
		}
		helm("install", "weir", chart, "--set=routing=vxlan")
		assert.Equal(t, upgrade(encryptionSpellings[1]), upgrade(encryptionSpellings[0]), release)
		helm("uninstall", "weir")
	}
	helm("install", "weir", chart, "--set=agent.settings.chained=true")
	assert.Equal(t, upgrade(chainedSpellings[1]), upgrade(chainedSpellings[0]))
	assert.Contains(t, upgrade("chained.mode=enforce,agent.settings.chained-mode=audit"), "WARNING: chained-mode is audit and not enforce")
}

func TestEveryPodGetsTheGivenMetadataEnvironmentAndDigest(t *testing.T) {
	const part = `podLabels: {team: "a: b", app.kubernetes.io/name: other}, podAnnotations: {note: "1"}, extraEnv: [{name: X, value: "{{ y }}"}]`
	digest := "sha256:" + strings.Repeat("a", 64)
	pods := map[string]corev1.PodSpec{}
	for document := range strings.SplitSeq(mustRender(t, strings.ReplaceAll(`{chained: {enabled: true, uninstallHook: always}, image: {digest: "`+digest+`"},
  agent: {PART}, proxy: {PART}, relay: {PART, enabled: true, resources: {limits: {memory: 1Gi}}},
  operator: {PART, affinity: {podAntiAffinity: {}}}}`, "PART", part)), "\n---\n") {
		var object struct {
			Spec struct{ Template *corev1.PodTemplateSpec }
		}
		require.NoError(t, yaml.Unmarshal([]byte(document), &object))
		if pod := object.Spec.Template; pod != nil {
			var env []corev1.EnvVar
			for _, c := range append(pod.Spec.InitContainers, pod.Spec.Containers...) {
				assert.Contains(t, c.Image, "@"+digest)
				env = append(env, c.Env...)
			}
			assert.Contains(t, env, corev1.EnvVar{Name: "X", Value: "{{ y }}"})
			assert.Equal(t, []string{"a: b", "1"}, []string{pod.Labels["team"], pod.Annotations["note"]})
			pods[pod.Labels["app.kubernetes.io/name"]] = pod.Spec
		}
	}
	require.Len(t, pods, 6)
	assert.NotNil(t, pods["weir-operator"].Affinity.PodAntiAffinity)
	assert.Equal(t, "1Gi", pods["weir-relay"].Containers[0].Resources.Limits.Memory().String())
}
