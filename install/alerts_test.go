package install

import (
	"os"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/atomicfile"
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
