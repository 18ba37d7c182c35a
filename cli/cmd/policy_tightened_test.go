package cmd

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

const fileOfChart = "policies/data/chart.yaml"

// installChart gives data/bouncer a NetworkPolicy for both directions.
func (s *adviceScene) installChart(rules string) {
	write(s.T, fileOfChart, `{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {namespace: data, name: chart},
  spec: {podSelector: {matchLabels: {app: bouncer}}, policyTypes: [Ingress, Egress], `+rules+`}}`)
}

func (s *adviceScene) tighten() (output string) { return s.suggest("-n", "data", "--replace") }

func (s *adviceScene) warningsOfCheck() string { return strings.Join(s.check().Warnings, "\n") }

func (s *adviceScene) findings() string {
	write(s.T, "policies/pods.yaml", strings.Replace(appNamed("bouncer"), "name: bouncer", "name: bouncer, namespace: data", 1))
	_, out, _ := runWeir(s, "policy", "lint", "policies")
	return out
}

const defaultsOfCharts = "egress: [{}], ingress: [{ports: [{port: 6432}, {port: 9100}]}]"

func TestAChartsDefaultPolicyThatUndoesATighteningIsNamed(t *testing.T) {
	const (
		egress  = "NetworkPolicy data/chart allows everybody at the egress"
		ingress = "NetworkPolicy data/chart allows everybody on 6432/TCP, 9100/TCP at the ingress"
	)

	for _, isChartFirst := range []bool{false, true} {
		t.Run(fmt.Sprint("the chart is first: ", isChartFirst), func(t *testing.T) {
			s := newAdviceScene(t)
			coarseScene(s)
			s.saw(callsOfShop(), verdictsOf(adviceWeb, pgBouncer, 6432))
			if isChartFirst {
				s.installChart(defaultsOfCharts)
				assert.NotContains(t, s.warningsOfCheck(), "tightened")

				output := s.tighten()
				assert.Contains(t, output, "stays open: "+egress+" of data/bouncer")
				assert.Contains(t, output, "stays open: "+ingress+" of data/bouncer")
			} else {
				s.tighten()
				s.installChart(defaultsOfCharts)
			}
			require.True(t, s.allows(pgBouncer, sceneApp("other/db"), 3306))

			warnings := s.warningsOfCheck()
			assert.Regexp(t, "tightened workloads are open.*turn their policies off", warnings)
			assert.Contains(t, warnings, "data/bouncer ("+egress+")")
			assert.Contains(t, warnings, "data/bouncer ("+ingress+")")
			assert.NotContains(t, warnings, "also opens")
			assert.Equal(t, 2, strings.Count(s.findings(), "WL309"), s.findings())
			assert.NotRegexp(t, "WL302|WL311", s.findings())

			require.NoError(t, os.Remove(fileOfChart))
			assert.Empty(t, s.warningsOfCheck())
			assert.True(t, s.allows(pgBouncer, advicePG, 5432))
			assert.True(t, s.allows(adviceWeb, pgBouncer, 6432))
			assert.False(t, s.allows(intruder, pgBouncer, 6432))
			assert.False(t, s.allows(pgBouncer, sceneApp("other/db"), 3306))
		})
	}
}

func TestOnlyARuleForStrangersUndoesATightening(t *testing.T) {
	for rules, want := range map[string]string{
		"egress: [{to: [{ipBlock: {cidr: 0.0.0.0/0}}]}]":               "allows the world at the egress",
		"egress: [{to: [{namespaceSelector: {}}]}]":                    "allows all pods at the egress",
		"ingress: [{from: [{podSelector: {}}]}]":                       "allows all pods of the namespace at the ingress",
		"egress: [{ports: [{port: 53}, {port: 53, protocol: UDP}]}]":   "",
		"ingress: [{from: [{podSelector: {matchLabels: {app: pg}}}]}]": "",
	} {
		t.Run(rules, func(t *testing.T) {
			s := newAdviceScene(t)
			coarseScene(s)
			s.tighten()
			s.installChart(rules)

			warnings := s.warningsOfCheck()
			assert.Equal(t, want != "", strings.Contains(warnings, "tightened"), warnings)
			assert.Contains(t, warnings, want)
			assert.Contains(t, warnings, "also opens the pods that NetworkPolicy data/chart isolates", "it keeps the nodes out")
		})
	}
}

func TestARuleThatTheSuggestionHasTooUndoesNothing(t *testing.T) {
	s := newAdviceScene(t)
	s.saw(verdictsOf(pgBouncer, advicePG, 5432))
	const public = `---
{apiVersion: cilium.io/v2, kind: CiliumNetworkPolicy, metadata: {namespace: data, name: %s},
  spec: {endpointSelector: {matchLabels: {app: bouncer}}, ingress: [{fromEntities: [world], toPorts: [{ports: [{port: "%d"}]}]}]}}
`
	for port, isOpen := range map[int]bool{443: false, 22: true} {
		write(t, fileOfChart, fmt.Sprintf(public, "suggested-bouncer", 443)+fmt.Sprintf(public, "own", port))
		assert.Equal(t, isOpen, strings.Contains(s.warningsOfCheck(), "tightened"), port)
	}
}
