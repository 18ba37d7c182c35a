package install

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	"sigs.k8s.io/yaml"

	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/test/box"
	"github.com/weirnet/weir/test/kube/apiserver"
)

// resourcesOf returns the resources of each container in rendered objects, by WORKLOAD/CONTAINER.
func resourcesOf(t *testing.T, objects string) map[string]corev1.ResourceRequirements {
	found := map[string]corev1.ResourceRequirements{}
	for document := range strings.SplitSeq(objects, "\n---\n") {
		var object struct {
			Metadata struct{ Name string }
			Spec     struct{ Template corev1.PodTemplateSpec }
		}
		require.NoError(t, yaml.Unmarshal([]byte(document), &object))
		for _, c := range object.Spec.Template.Spec.Containers {
			found[object.Metadata.Name+"/"+c.Name] = c.Resources
		}
	}
	return found
}

// limitEveryPart returns values that give these limits to each part of values.yaml that has resources.
func limitEveryPart(t *testing.T, limits string) (values string) {
	text, err := os.ReadFile("chart/values.yaml")
	require.NoError(t, err)
	var defaults map[string]any
	require.NoError(t, yaml.Unmarshal(text, &defaults))

	for name, value := range defaults {
		if part, ok := value.(map[string]any); ok && part["resources"] != nil {
			values += fmt.Sprintf("%s: {resources: {limits: %s}}\n", name, limits)
		}
	}
	return values
}

func TestAMemoryLimitAloneLowersTheAgentsRequest(t *testing.T) {
	out, err := render(t, "", "--set=agent.resources.limits.memory=200Mi")
	require.NoError(t, err, out)

	requests := resourcesOf(t, out)["weir/agent"].Requests
	assert.Equal(t, "200Mi", requests.Memory().String())
	assert.Equal(t, "100m", requests.Cpu().String())
}

func TestOnlyTheOperatorItselfRequestsRoomForItsCaches(t *testing.T) {
	memoryOf := func(values string) (all []string) {
		out, err := render(t, values, "--set=chained.enabled=true,chained.uninstallHook=always,identityStore=etcd,agent.settings.etcd-endpoints={https://192.0.2.1:2379}")
		require.NoError(t, err, out)
		for _, name := range []string{"weir-operator/operator", "weir-operator/collect-etcd", "weir-uninstall/uninstall"} {
			requests := resourcesOf(t, out)[name].Requests
			all = append(all, requests.Memory().String())
		}
		return all
	}
	assert.Equal(t, []string{"192Mi", "64Mi", "64Mi"}, memoryOf(""))
	assert.Equal(t, []string{"100Mi", "100Mi", "100Mi"}, memoryOf("operator: {resources: {requests: {memory: 100Mi}}}"))
}

func TestNoDefaultRequestOfAnyContainerExceedsItsLimit(t *testing.T) {
	want := corev1.ResourceList{"cpu": resource.MustParse("1m"), "memory": resource.MustParse("1Mi")}
	limited := map[string]bool{}
	for _, parts := range []string{
		"chained.enabled=true,chained.uninstallHook=always,ui.enabled=true",
		"loadBalancer.enabled=true,identityStore=etcd,agent.settings.etcd-endpoints={https://192.0.2.1:2379}",
	} {
		out, err := render(t, limitEveryPart(t, "{cpu: 1m, memory: 1Mi}"), "--set="+parts)
		require.NoError(t, err, out)
		for name, r := range resourcesOf(t, out) {
			if r.Limits != nil {
				limited[name] = true
				assert.Equal(t, want, r.Requests, name)
			}
		}
	}

	for _, name := range []string{
		"weir/agent", "weir-proxy/proxy", "weir-operator/operator", "weir-operator/collect-etcd",
		"weir-uninstall/uninstall", "weir-speaker/speaker", "weir-relay/relay", "weir-relay/ui",
	} {
		assert.Contains(t, limited, name)
	}
}

// The parser of Kubernetes is the judge. The agent's defaults are 100m and 256Mi, which is 268435456.
func TestTheChartReadsEachFormOfAQuantityAsKubernetesDoes(t *testing.T) {
	defaults := resourcesOf(t, mustRender(t, ""))["weir/agent"].Requests
	for _, limits := range []string{
		`{cpu: 0.05, memory: 268435455}`,
		`{cpu: 1, memory: 268435457}`,
		`{cpu: "0.099", memory: 268M}`,
		`{cpu: 101m, memory: 269M}`,
		`{cpu: "5e-2", memory: "2.6E+8"}`,
		`{cpu: "1e0", memory: "27e7"}`,
		`{cpu: ".05", memory: 0.2Gi}`,
		`{cpu: "2.", memory: 0.3G}`,
		`{cpu: 99000u, memory: 262143Ki}`,
		`{cpu: 101000u, memory: 262145Ki}`,
		`{cpu: 99000000n, memory: 268435k}`,
		`{cpu: "+50m", memory: 268435455000m}`,
		`{cpu: 0, memory: 0.0002Ti}`,
		`{cpu: 1k, memory: 1E}`,
		`{cpu: " 50m ", memory: 1Ei}`,
	} {
		got := resourcesOf(t, mustRender(t, "agent: {resources: {limits: "+limits+"}}"))["weir/agent"]
		require.Len(t, got.Limits, 2)
		for name, want := range defaults {
			if want.Cmp(got.Limits[name]) > 0 {
				want = got.Limits[name]
			}
			request := got.Requests[name]
			assert.Zero(t, want.Cmp(request), "%s: the request of %s is %s", limits, name, &request)
		}
	}
}

func TestAGivenRequestStaysAndANullIsNoLimit(t *testing.T) {
	got := resourcesOf(t, mustRender(t, "agent: {resources: {requests: {memory: 1Gi}, limits: {memory: 500Mi, cpu: null}}}"))["weir/agent"]
	assert.Equal(t, "1Gi", got.Requests.Memory().String(), "the API server reports this contradiction")
	assert.Equal(t, "100m", got.Requests.Cpu().String())
	assert.NotContains(t, got.Limits, corev1.ResourceCPU)
}

func TestTheAPIServerAcceptsLowLimitsWithTheReusedDefaultsOfEachRelease(t *testing.T) {
	env := testutils.Kernel(t, apiserver.Needs("helm")...)
	s := apiserver.Start(t, apiserver.Options{Netns: env.Path()})
	helm := func(values string, args ...string) {
		cmd := box.CommandIn(t.Context(), env.Path(), apiserver.Program("helm"), "--kubeconfig="+s.Admin, "-n", "kube-system")
		cmd.Args = append(cmd.Args, args...)
		cmd.Stdin = strings.NewReader(values)
		box.Must(t, cmd)
	}

	for _, release := range box.Releases(t) {
		if strings.HasPrefix(release, box.FirstVersion) {
			continue // it has no chart
		}
		helm("", "install", "weir", box.FormerSource(t, release)+"/install/chart")
		helm(limitEveryPart(t, "{cpu: 5m, memory: 20Mi}"), "upgrade", "weir", "chart", "--reuse-values", "--values=-",
			"--set=ui.enabled=true,loadBalancer.enabled=true")

		request, err := s.Kubectl("", "-n", "kube-system", "get", "daemonset/weir", "-o", "jsonpath={..containers[0].resources.requests.memory}")
		require.NoError(t, err)
		assert.Equal(t, "20Mi", request, release)
		helm("", "uninstall", "weir")
	}
}
