package repo

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestFluxReadsOnlyTheFirstDocumentOfValues(t *testing.T) {
	create(t, files{
		"release.yaml": manifest("v1", "ConfigMap", "v", `data: {values.yaml: "a: first\n---\na: second"}`) +
			manifest("helm.toolkit.fluxcd.io/v2", "HelmRelease", "r", `spec: {valuesFrom: [{kind: ConfigMap, name: v}],
  chart: {spec: {chart: chart, valuesFiles: [chart/more.yaml], sourceRef: {kind: GitRepository, name: flux-system}}}}`),
		"chart/Chart.yaml":       chartYAML,
		"chart/more.yaml":        "b: first\n---\nb: second",
		"chart/templates/p.yaml": policy("{{ .Values.a }}-{{ .Values.b }}"),
	})
	requirePolicies(t, Options{}, "", "default/first-first chart/templates/p.yaml:2")
}

func TestValuesMayBeUTF16(t *testing.T) {
	wide := func(ascii string) string { return "\xff\xfe" + strings.Join(strings.Split(ascii, ""), "\x00") + "\x00" }
	create(t, files{
		"Chart.yaml":       chartYAML,
		"values.yaml":      wide("a: default\r\n"),
		"prod.yaml":        wide("b: given\r\n"),
		"templates/p.yaml": policy("{{ .Values.a }}-{{ .Values.b }}"),
	})
	requirePolicies(t, Options{ValueFiles: []string{"prod.yaml"}}, "", "default/default-given templates/p.yaml:2")
}

func TestRandomTextsDifferWithinARenderingButNotBetweenTwo(t *testing.T) {
	hook := policy("hook-{{ randAlpha 5 }}")
	create(t, files{
		"Chart.yaml":       chartYAML,
		"templates/a.yaml": hook + hook,
		"templates/b.yaml": hook + `{{ if eq (randAlphaNum 16) (randAlphaNum 16) }}{{ fail "the passwords must differ" }}{{ end }}`,
	})

	policies, gaps := outcome(t, Options{})
	require.Empty(t, gaps)
	require.Len(t, policies, 3, "those of one name would be merged")
	requirePolicies(t, Options{}, "", policies...)
}
