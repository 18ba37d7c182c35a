package cmd

import (
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

var shopOverlays = shopApp.with("prod/kustomization.yaml", "resources: [../app]").with("dev/kustomization.yaml", "resources: [../app]")

// inGatedChange is inChange with the settings that init writes for base.
func inGatedChange(t *testing.T, base, edited tree) {
	inChange(t, base, edited)
	policySays(t, "init base", exitOK)
	settings, err := os.ReadFile("base/.weir.yaml")
	require.NoError(t, err)
	write(t, "head/.weir.yaml", string(settings))
}

func TestTheGateComparesEveryEnvironmentThatAChangeTouches(t *testing.T) {
	patch := func(kind, name, path string) string {
		return "resources: [../app]\npatches: [{target: {kind: " + kind + ", name: " + name + "}, patch: '- {op: replace, path: " + path + ", value: web}'}]"
	}
	fromBatch := dbPolicy("ingress: [{from: [{podSelector: {matchLabels: {app: batch}}}]}]")
	for name, c := range map[string]struct {
		base                       tree
		file, opening, environment string
	}{
		"values in the chart":    {shopChart.with("chart/values-prod.yaml", "{}").with("chart/values-dev.yaml", "client: web"), "chart/values-dev.yaml", "client: batch", "chart/values-dev.yaml"},
		"values in a folder":     {shopChart.with("envs/prod.yaml", "client: web").with("envs/dev.yaml", "client: web"), "envs/dev.yaml", "client: batch", "envs/dev.yaml"},
		"values elsewhere":       {shopChart.with("local.yaml", "client: web"), "local.yaml", "client: batch", "local.yaml"},
		"a default that is used": {shopChart.with("chart/values-prod.yaml", "client: web").with("chart/values-dev.yaml", "{}"), "chart/values.yaml", "client: batch", "chart/values-dev.yaml"},
		"labels in an overlay":   {shopOverlays, "dev/kustomization.yaml", patch("Deployment", "batch", "/spec/template/metadata/labels/app"), "dev"},
		"policies without pods":  {shopOverlays.with("edge/p.yaml", dbPolicy(ingressFromWeb)), "edge/p.yaml", fromBatch, "edge"},
	} {
		t.Run(name, func(t *testing.T) {
			inGatedChange(t, c.base, tree{c.file: c.opening})
			require.NotContains(t, policySays(t, "ci base head", exitOK, "-- "+c.environment+"\n", "deny becomes allow"), "nothing differs")
			policySays(t, "ci base head --fail-on-diff opens --markdown -", exitNo, "| others | **failed** |", "deny becomes allow")
			write(t, "head/"+c.file, "# a comment\n"+c.base[c.file])
			says := "nothing differs"
			if name == "values elsewhere" { // only their effect makes them an environment
				says = onlyUnread
			}
			policySays(t, "ci base head --fail-on-diff any", exitOK, says)
		})
	}
}

func TestAnEnvironmentMayComeAndGoButNotBreak(t *testing.T) {
	inGatedChange(t, shopOverlays.with("app/policy.yaml", openDB), tree{"qa/kustomization.yaml": "resources: [../app]", "uat/kustomization.yaml": "resources: [../app]"})
	policySays(t, "ci base head", exitOK, "-- qa\n", "uat: the same as qa")
	policySays(t, "ci head base --fail-on-diff opens", exitOK, "-- qa\n")
	write(t, "head/dev/kustomization.yaml", "resources: [../app, missing.yaml]")
	policySays(t, "ci base head", exitFailed, "in dev:", "missing.yaml")
	policySays(t, "ci base head --exclude dev", exitOK)
	require.NotContains(t, policySays(t, "ci base head --root prod", exitOK), "others")
}

func TestRemoteValuesOfAnotherEnvironmentStopTheGate(t *testing.T) {
	inGatedChange(t, shopOverlays.with("dev/kustomization.yaml", "resources: [../app, r.yaml]").with("dev/r.yaml", remoteRelease), tree{"dev/r.yaml": releaseWith("networkPolicy: false")})
	policySays(t, "ci base head", exitFailed, "HelmRelease shop is remote")
}

func TestValuesThatLookLikeAPolicyDoNotCountAsRead(t *testing.T) {
	inChange(t, shopApp, tree{"envs/a.yaml": "networkPolicy: {from: [{podSelector: {}}]}"})
	policySays(t, "ci base head", exitFailed, "envs/a.yaml: not read")
}

func TestAChartIsReadWithoutFailingTemplatesThatMakeNoPolicy(t *testing.T) {
	const required = `{{ required "give a password" .Values.password }}`
	inGatedChange(t, shopChart.with("chart/templates/secret.yaml", "kind: Secret\ndata: "+required).
		with("chart/templates/job.yaml", "kind: Job\nspec: {{ .Values.redis.auth.user }}"), tree{"chart/values.yaml": "client: batch"})
	policySays(t, "validate head", exitOK, "1 policy", "job.yaml", "secret.yaml")
	policySays(t, "validate head --partial-charts=false", exitNo, "give a password")
	policySays(t, "ci base head --fail-on-diff opens", exitNo, "default/batch -> default/db")
	write(t, "head/chart/values.yaml", "{client: web, tag: 2}")
	policySays(t, "ci base head", exitOK, "1 change not compared")
	write(t, "head/chart/values.yaml", "{client: web, podLabels: {app: web}}")
	policySays(t, gateOnOpens, exitNo, "changes the label app")
	for _, mayBePolicy := range []string{openDB, "{{ toYaml .Values.objects }}", "kind: {{ .Values.kind }}", "kind: Job\n{{ include \"netpol\" . }}"} {
		write(t, "head/chart/templates/more.yaml", required+"\n"+mayBePolicy)
		policySays(t, "validate head", exitNo, "give a password")
	}
}

func TestARuleForAServiceThatWasNotReadIsAnUncertainChange(t *testing.T) {
	const toWorld, toCache = "{toCIDR: [10.0.0.0/24]}", "{toServices: [{k8sService: {serviceName: cache}}], toPorts: [{ports: [{port: '80'}]}]}"
	both := webPolicy("egress: [" + toWorld + ", " + toCache + "]")
	inGatedChange(t, tree{"a.yaml": remoteRelease + webAndDB, "p.yaml": webPolicy("egress: [" + toWorld + "]")}, tree{"p.yaml": both})
	policySays(t, "ci base head --fail-on-diff opens", exitNo, "1 uncertain", "adds spec.egress[1].toServices")
	policySays(t, "ci head base --fail-on-diff opens", exitOK, "can only deny more")
	write(t, "base/p.yaml", webPolicy("egress: ["+toCache+", "+toWorld+"]"))
	policySays(t, "diff base head", exitOK)
	write(t, "head/p.yaml", strings.Replace(both, "80", "22", 1))
	policySays(t, "diff base head", exitNo, "may allow more")
}

func TestAnAllowIsUncertainIfALabelOfAMadeUpPodCouldEndIt(t *testing.T) {
	const head = "---\n{apiVersion: cilium.io/v2, kind: CiliumNetworkPolicy, metadata: {name: more}, spec: {endpointSelector: "
	base := tree{"a.yaml": remoteRelease + appNamed("db") + dbPolicy(ingressFromWeb)}
	for _, rest := range []string{"{matchLabels: {tier: front}}, egress: [{}]}}", "{}, ingressDeny: [{fromEndpoints: [{matchLabels: {tier: front}}]}]}}"} {
		inChange(t, base, tree{"b.yaml": head + rest})
		require.NotContains(t, policySays(t, "explain -f base web db 5432", exitOK), "uncertain")
		policySays(t, "explain -f head web db 5432", exitOK, "uncertain")
		require.Regexp(t, `web~ +\.\?\n`, onTerminal(t, 200, "table head --to db --port 5432"))
	}
}

func TestInitWarnsIfFluxWouldApplyItsFile(t *testing.T) {
	inChange(t, shopApp, tree{"plain/p.yaml": webAndDB,
		"flux.yaml": "{apiVersion: kustomize.toolkit.fluxcd.io/v1, kind: Kustomization, metadata: {name: a}, spec: {path: ./, sourceRef: {name: flux-system}}}"})
	t.Chdir("head")
	policySays(t, "init plain", exitOK, ".sourceignore")
	require.NotContains(t, policySays(t, "init app", exitOK), ".sourceignore")
	write(t, ".sourceignore", ".weir.yaml")
	require.NotContains(t, policySays(t, "init plain --force", exitOK), ".sourceignore")
}

func TestInitExcludesPoliciesThatAreTestData(t *testing.T) {
	inGatedChange(t, shopOverlays.with("test/testdata/p.yaml", dbPolicy(ingressFromWeb)), tree{"test/testdata/p.yaml": openDB})
	policySays(t, "ci base head", exitOK, "but it is excluded")
}
