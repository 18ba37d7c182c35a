package flows

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/test/kube/apiserver"
)

const monitoring = "../../install/monitoring/"

func promtool(t *testing.T, input string, args ...string) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), apiserver.Program("promtool"), args...)
	cmd.Stdin = strings.NewReader(input)
	out, err := cmd.CombinedOutput()
	require.NoError(t, err, "%s", out)
}

// queries returns those of the dashboards, and those of the alerts without their thresholds.
// It leaves out the alerts of several lines, which need other series than the agent's; install/testdata/alerts has their cases.
func queries(t *testing.T) (all []string) {
	variables := strings.NewReplacer("$instance", ".*", "$__rate_interval", "5m")
	for _, name := range []string{"agent.json", "flows.json"} {
		text, err := os.ReadFile(monitoring + name)
		require.NoError(t, err)
		var dashboard struct {
			Panels []struct{ Targets []struct{ Expr string } }
		}
		require.NoError(t, json.Unmarshal(text, &dashboard))
		require.NotEmpty(t, dashboard.Panels)
		for _, p := range dashboard.Panels {
			for _, target := range p.Targets {
				all = append(all, variables.Replace(target.Expr))
			}
		}
	}
	text, err := os.ReadFile(monitoring + "rules.yaml")
	require.NoError(t, err)
	alerts := regexp.MustCompile(`expr: (.*) [<>] [\d.]+\n`).FindAllStringSubmatch(string(text), -1)
	require.Len(t, alerts, strings.Count(string(text), "expr: ")-strings.Count(string(text), "expr: |"))
	for _, m := range alerts {
		all = append(all, m[1])
	}
	return all
}

func (s *site) scrape(t *testing.T, port int) string {
	return string(curl(t, s.Node(), fmt.Sprintf("http://127.0.0.1:%d/metrics", port)))
}

// suggestedElsewhere selects no pod, but from then on api counts as open, because everybody may call its port 80.
const suggestedElsewhere = `{apiVersion: cilium.io/v2, kind: CiliumNetworkPolicy, metadata: {namespace: elsewhere, name: suggested-namespace},
  spec: {endpointSelector: {}, ingress: [{fromEndpoints: [{}]}]}}`

func (s *site) metrics(t *testing.T) {
	s.Write("suggested.yaml", suggestedElsewhere)
	s.weir(t, 0, fmt.Sprintf("endpoint audit %d on", s.newest(t, "--from t/api --port 80").Source.Endpoint)) // for a warning
	var agent, flows string
	await(t, "the metrics have the last flows, the warning and the deletion of a pod", func() bool {
		_, _ = s.Agent.Status(t.Context()) // renews the warnings
		agent, flows = s.scrape(t, 9962), s.scrape(t, 9965)
		return strings.Contains(flows, "\nweir_flow_bytes_total") && strings.Contains(agent, `weir_warnings{breaks="enforcement"`) &&
			strings.Contains(agent, `weir_map_writes_total{map="lxc",operation="delete",outcome="success"}`) &&
			strings.Contains(agent, `weir_open_pods{cause="open-rule",pod_namespace="t"}`)
	})
	for _, want := range []string{`cilium_drop_count_total{direction="INGRESS",reason="Policy denied by denylist"}`, `weir_endpoint_enforcement{enforcement="both"} 1`,
		`weir_api_request_seconds_count{method="GET",path="/v1/`} {
		require.True(t, strings.Contains(agent, want), "%s is missing", want)
	}
	require.Contains(t, flows, "\nhubble_drop_total")
	require.NotContains(t, agent, "\nweir_flows_total")
	require.NotContains(t, flows, "\nweir_endpoints")
	promtool(t, agent, "check", "metrics")
	promtool(t, flows, "check", "metrics")

	// Each series of the scrape grows from 0 to its value, and each query must return something.
	type object = map[string]any
	var checks []object
	series := []object{{"series": "up", "values": "1 1"}} // Prometheus adds it to a scrape
	for _, m := range regexp.MustCompile(`(?m)^(\w.*) (\S+)$`).FindAllStringSubmatch(agent+strings.ReplaceAll(flows, "\npromhttp_", "\n#"), -1) {
		value, err := strconv.ParseFloat(m[2], 64)
		require.NoError(t, err)
		series = append(series, object{"series": m[1], "values": fmt.Sprintf("0 %f", value)})
	}
	for _, q := range queries(t) {
		checks = append(checks, object{"expr": "group(" + q + ")", "eval_time": "1m", "exp_samples": []object{{"labels": "{}", "value": 1}}})
	}
	text, err := json.Marshal(object{"tests": []object{{"interval": "1m", "input_series": series, "promql_expr_test": checks}}})
	require.NoError(t, err)
	promtool(t, string(text), "test", "rules", "/dev/stdin")
}
