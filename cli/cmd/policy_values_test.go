package cmd

import (
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

const (
	policyOn  = "networkPolicy: {enabled: true}"
	policyOff = "networkPolicy: {enabled: false}"
)

func TestTheSwitchThatInitSetsHidesNoEnvironmentThatTurnsItOff(t *testing.T) {
	base := shopChart.with(policyTemplate, under(".Values.networkPolicy.enabled", dbPolicy(clientRule))).with(chartValues, "client: web\n"+policyOff)
	for _, file := range []string{"chart/values-live.yaml", "envs/live/shop.yaml"} {
		for _, values := range []string{policyOff, "client: web"} {
			inGatedChange(t, base.with(file, policyOn), tree{file: values})
			policySays(t, gateOnOpens, exitNo, file+", without set networkPolicy.enabled=true", "is no longer isolated")
			policySays(t, "ci head base --fail-on-diff opens", exitOK)
		}
	}
}

func TestTheValuesFilesOfARemoteChartAreCompared(t *testing.T) {
	argo := func(source string) string {
		return "{apiVersion: argoproj.io/v1alpha1, kind: Application, metadata: {name: a}, spec: {sources: [{ref: v}, " +
			"{repoURL: 'https://charts.example', " + source + ", helm: {valueFiles: [$v/a.yaml, $v/b.yaml]}}]}}"
	}
	const inflated = "helmCharts: [{name: a, repo: 'https://charts.example', additionalValuesFiles: [../a.yaml, ../b.yaml]}]"

	for name, c := range map[string]struct{ file, text string }{
		"a chart of Argo CD":   {"cache/app.yaml", argo("chart: a")},
		"another repository":   {"cache/app.yaml", argo("path: charts/a")},
		"a chart of kustomize": {"cache/kustomization.yaml", inflated},
	} {
		t.Run(name, func(t *testing.T) {
			base := shopApp.with(c.file, c.text).with("a.yaml", "tag: 1").with("b.yaml", policyOn)

			inGatedChange(t, base, tree{"b.yaml": policyOff})
			policySays(t, gateOnOpens, exitFailed, "networkPolicy.enabled")
			policySays(t, gateOnOpens+" --exclude b.yaml", exitOK, "but it is excluded")

			inGatedChange(t, base, tree{c.file: strings.Replace(c.text, "b.yaml", "a.yaml", 1)})
			policySays(t, gateOnOpens, exitFailed, "networkPolicy.enabled")

			inGatedChange(t, base, tree{"a.yaml": "podLabels: {app: web}"})
			policySays(t, gateOnOpens, exitNo, "changes the label app")

			write(t, "head/a.yaml", "tag: 2")
			policySays(t, gateOnOpens, exitOK, "1 change not compared")
		})
	}
}

func TestChosenChartsStayTogetherInOtherEnvironments(t *testing.T) {
	base := shopChart.
		with(".weir.yaml", "{root: [chart, job], new-only: true}").
		with("chart/values-prod.yaml", "client: batch").
		with("job/Chart.yaml", chartFile).
		with("job/values.yaml", "client: job").
		with("job/values-prod.yaml", "{}").
		with("job/templates/pod.yaml", "{apiVersion: v1, kind: Pod, metadata: {name: job, labels: {app: {{ .Values.client }} } } }")

	inChange(t, base, tree{"job/values-prod.yaml": "client: batch"})
	policySays(t, gateOnOpens, exitNo, "-- chart/values-prod.yaml, job/values-prod.yaml\n", "default/job -> default/db")

	write(t, "head/job/values-prod.yaml", "client: web")
	policySays(t, gateOnOpens, exitOK)
}

func TestInitPutsCommonValuesBelowThoseOfProductionAndNamesTheRest(t *testing.T) {
	inChange(t, shopChart, tree{"chart/values-common.yaml": "client: batch", "chart/values-prod.yaml": "{}", "chart/values-eu.yaml": "{}"})
	policySays(t, "init head", exitOK, "values:\n- chart/values-common.yaml\n- chart/values-prod.yaml\n", "not chosen: --values chart/values-eu.yaml;")
}

func TestTheSettingsMayFollowARename(t *testing.T) {
	inChange(t, shopChart.with("a.yaml", "client: web").with(".weir.yaml", "values: [a.yaml]"), tree{"b.yaml": "client: web", ".weir.yaml": "values: [b.yaml]"})
	policySays(t, gateOnOpens, exitNo, "--accept-settings")

	require.NoError(t, os.Remove("head/a.yaml"))
	policySays(t, gateOnOpens, exitOK)

	write(t, "head/b.yaml", "client: batch")
	policySays(t, gateOnOpens, exitNo, "default/batch -> default/db")

	inGatedChange(t, shopOverlays, nil)
	require.NoError(t, os.Rename("head/prod", "head/production"))
	policySays(t, "init head --force", exitOK, "- production")
	policySays(t, gateOnOpens, exitOK)
}

func TestTheFileOfTheImageUpdaterIsRead(t *testing.T) {
	const app = "{apiVersion: argoproj.io/v1alpha1, kind: Application, metadata: {name: a}, spec: {source: {repoURL: 'https://git.example/a', path: chart}}}"
	inGatedChange(t, shopChart.with("app.yaml", app), tree{"chart/.argocd-source-a.yaml": "helm: {parameters: [{name: tag, value: v2, forcestring: true}]}"})
	policySays(t, gateOnOpens, exitOK, "nothing differs")
}

func TestANewOptionForRulesPassesUntilItIsUsed(t *testing.T) {
	const option = "\n{{- with .Values.extraIngress }}\n{{- toYaml . | nindent 2 }}\n{{- end }}"
	const used = "{client: web, extraIngress: [{ports: [{port: 22}]}]}"
	added := tree{policyTemplate: dbPolicy(clientRule + option)}

	inChange(t, shopChart, added.with(chartValues, "{client: web, extraIngress: []}"))
	exactly(t, gateOnOpens, exitOK)

	for name, c := range map[string]struct{ base, edited tree }{
		"by default":            {shopChart, added.with(chartValues, used)},
		"by an unread file":     {shopChart.with("envs/a.yaml", used), added},
		"for a rule of its own": {shopChart, tree{policyTemplate: strings.Replace(added[policyTemplate], "{{- end", "  - ports: [{port: 22}]\n{{- end", 1)}},
	} {
		t.Run(name, func(t *testing.T) {
			inChange(t, c.base, c.edited)
			policySays(t, gateOnOpens, exitNo, "deny becomes allow")
		})
	}
}
