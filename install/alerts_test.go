package install

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"sigs.k8s.io/yaml"

	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/pkg/util/atomicfile"
	"github.com/weirnet/weir/test/kube/apiserver"
)

// A chart can read only its own files.
func TestTheChartsCopyOfTheAlertsIsCurrent(t *testing.T) {
	rules, err := os.ReadFile("monitoring/rules.yaml")
	require.NoError(t, err)
	want := "# Written by go generate ./install from monitoring/rules.yaml.\n" + string(rules)
	if *update {
		require.NoError(t, atomicfile.Write("chart/alerts.yaml", []byte(want), 0o644))
	}

	have, err := os.ReadFile("chart/alerts.yaml")
	require.NoError(t, err)
	assert.Equal(t, want, string(have), "run go generate ./install")
}

func TestTheChartInstallsTheAlertsOnRequest(t *testing.T) {
	assert.NotContains(t, mustRender(t, "{metrics: {enabled: true, alerts: null}}"), "monitoring.coreos.com")

	out := mustRender(t, "{metrics: {enabled: true, alerts: {enabled: true, labels: {release: mine}}}}")
	assert.Regexp(t, `(?s)kind: PrometheusRule.*"release":"mine".*alert: WeirConnectionsDenied`, out)
	assert.Contains(t, out, "{{ $labels.instance }}")
	assert.Contains(t, out, "kind: PodMonitor")
}

func TestTheAlertsFireOnlyInTheirCases(t *testing.T) {
	promtool := apiserver.Program("promtool")
	testutils.Needs(t, testutils.Tool(promtool))
	files, err := filepath.Glob("testdata/alerts/*.yaml")
	require.NoError(t, err)
	require.NotEmpty(t, files)

	for _, file := range files {
		t.Run(filepath.Base(file), func(t *testing.T) {
			out, err := exec.CommandContext(t.Context(), promtool, "test", "rules", file).CombinedOutput()
			assert.NoError(t, err, "%s", out)
		})
	}
}

func TestTheMonitorsScrapeEachPortOfMetricsOnce(t *testing.T) {
	for values, want := range map[string][]int32{
		"flows: false":                 {9962, 9963},
		"flows: true":                  {9962, 9963, 9965},
		"flows: true, flowsPort: 9000": {9962, 9963, 9000},
		"flows: true, flowsPort: 9962": {9962, 9963},
	} {
		objects := mustRender(t, "metrics: {enabled: true, alerts: {enabled: true}, "+values+"}")
		assert.ElementsMatch(t, want, scrapedPorts(t, objects), values)
	}
}

// monitorOrWorkload has the fields by which a PodMonitor finds the ports of pods.
type monitorOrWorkload struct {
	Spec struct {
		Selector            metav1.LabelSelector
		PodMetricsEndpoints []struct{ Port string }
		Template            corev1.PodTemplateSpec
	}
}

// scrapedPorts returns the container ports that the PodMonitors among rendered objects select.
func scrapedPorts(t *testing.T, rendered string) (ports []int32) {
	var objects []monitorOrWorkload
	for document := range strings.SplitSeq(rendered, "\n---\n") {
		var object monitorOrWorkload
		require.NoError(t, yaml.Unmarshal([]byte(document), &object))
		objects = append(objects, object)
	}

	for _, monitor := range objects {
		selector := labels.SelectorFromSet(monitor.Spec.Selector.MatchLabels)
		for _, endpoint := range monitor.Spec.PodMetricsEndpoints {
			for _, workload := range objects {
				if pod := workload.Spec.Template; selector.Matches(labels.Set(pod.Labels)) {
					ports = append(ports, portsNamed(pod.Spec, endpoint.Port)...)
				}
			}
		}
	}
	return ports
}

func portsNamed(pod corev1.PodSpec, name string) (ports []int32) {
	for _, container := range pod.Containers {
		for _, port := range container.Ports {
			if port.Name == name {
				ports = append(ports, port.ContainerPort)
			}
		}
	}
	return ports
}
