package cmd

import (
	"strings"
	"testing"
)

func argoAppWith(source string) string {
	return "{apiVersion: argoproj.io/v1alpha1, kind: Application, metadata: {name: a}, spec: {source: {repoURL: 'https://git.example/a', " + source + "}}}"
}

func fluxChartWith(values string) string {
	return "{apiVersion: helm.toolkit.fluxcd.io/v2, kind: HelmRelease, metadata: {name: a}, spec: {values: {" + values + "}, " +
		"chart: {spec: {chart: chart, sourceRef: {kind: GitRepository, name: flux-system}}}}}"
}

func TestTheGateSeesAPolicyThatItsDeployerLeavesOut(t *testing.T) {
	const (
		sync = "{apiVersion: kustomize.toolkit.fluxcd.io/v1, kind: Kustomization, metadata: {name: a}, " +
			"spec: {path: app, sourceRef: {kind: GitRepository, name: flux-system}}}\n---\n"
		ignoring = "{apiVersion: source.toolkit.fluxcd.io/v1, kind: GitRepository, metadata: {name: flux-system}, spec: {ignore: policy.yaml}}"
	)
	policy := dbPolicy(ingressFromWeb)
	app := tree{"app/pods.yaml": webAndDB, "app/policy.yaml": policy}
	flux := app.with("cluster/sync.yaml", sync)
	ignore := tree{".sourceignore": "policy.yaml"}

	for name, c := range map[string]struct{ base, edited tree }{
		"by a file at the top":   {flux, ignore},
		"by a file beside it":    {flux, tree{"app/.sourceignore": "/policy.yaml"}},
		"by the source":          {flux, tree{"cluster/sync.yaml": sync + ignoring}},
		"beside its deployer":    {app.with("app/sync.yaml", sync), ignore},
		"in a chart":             {shopChart.with("a.yaml", fluxChartWith("")), ignore},
		"in another environment": {flux.with(".weir.yaml", "root: [prod]").with("prod/a.yaml", webAndDB), ignore},
		"by Argo CD's marker":    {app.with("a.yaml", argoAppWith("path: app")), tree{"app/policy.yaml": "# +argocd:skip-file-rendering\n" + policy}},
	} {
		t.Run(name, func(t *testing.T) {
			inChange(t, c.base, c.edited)
			policySays(t, gateOnOpens, exitNo, "no longer isolated")
		})
	}

	inChange(t, flux, tree{".sourceignore": ".weir.yaml", ".weir.yaml": "new-only: true"})
	policySays(t, gateOnOpens, exitOK, "nothing differs")
}

func TestAChartGetsTheOptionsOfItsApplication(t *testing.T) {
	const file = "chart/templates/policy.yaml"
	base := shopChart.with("a.yaml", argoAppWith("path: chart")).with("env/a.yaml", "open: true")

	for options, condition := range map[string]string{
		"kubeVersion: 1.29.0":          `eq .Capabilities.KubeVersion.Minor "29"`,
		"apiVersions: [a.io/v1]":       `.Capabilities.APIVersions.Has "a.io/v1"`,
		"namespace: lab":               `eq .Release.Namespace "lab"`,
		"valueFiles: [../env/*.yaml]":  ".Values.open",
		"valueFiles: [/env/**/*.yaml]": ".Values.open",

		"fileParameters: [{name: text, path: /env/a.yaml}]": `contains "open: true" (.Values.text | toString)`,
	} {
		t.Run(options, func(t *testing.T) {
			helm := "helm: {" + options + "}"
			for _, edited := range []tree{{"a.yaml": argoAppWith("path: chart, " + helm)}, {"chart/.argocd-source.yaml": helm}} {
				inChange(t, base.with(file, withBranch(condition)), edited)
				policySays(t, "diff base head", exitNo, "world -> default/db all ports: deny becomes allow")
			}
		})
	}

	inChange(t, base.with(file, "").with("chart/crds/a.yaml", dbPolicy(ingressFromWeb)), tree{"a.yaml": argoAppWith("path: chart, helm: {skipCrds: true}")})
	policySays(t, gateOnOpens, exitNo, "no longer isolated")
}

func TestAMissingFileOfValuesIsNamed(t *testing.T) {
	for _, options := range []string{"valueFiles: [gone.yaml]", "fileParameters: [{name: text, path: gone.yaml}]"} {
		inChange(t, shopChart, tree{"a.yaml": argoAppWith("path: chart, helm: {" + options + "}")})
		policySays(t, gateOnOpens, exitFailed, "gone.yaml does not exist")
	}
}

func TestAnObjectWithoutAKindIsNamed(t *testing.T) {
	inChange(t, shopChart, tree{"a.yaml": strings.Replace(argoAppWith("path: chart"), "kind: Application, ", "", 1)})
	policySays(t, gateOnOpens, exitOK, "the object a has no kind")
}

func TestAMisspeltDeployerStopsTheGate(t *testing.T) {
	for kind, deployer := range map[string]string{"Application": argoAppWith("path: chart"), "HelmRelease": fluxChartWith("")} {
		misspelt := kind[:2] + kind[3:]
		inChange(t, shopChart, tree{"a.yaml": strings.Replace(deployer, kind, misspelt, 1)})
		policySays(t, gateOnOpens, exitFailed, "has no kind "+misspelt+", which probably means "+kind)
		policySays(t, gateOnOpens+" --skip-kind "+misspelt, exitOK)
	}
}

func TestAFirstInstallationClearsNoConditionAboutLaterOnes(t *testing.T) {
	const file = "chart/templates/policy.yaml"
	base := shopChart.with("a.yaml", fluxChartWith(""))
	for _, condition := range []string{".Release.IsInstall", `not (lookup "v1" "Namespace" "" "shop")`} {
		inChange(t, base, tree{file: under(condition, shopChart[file])})
		policySays(t, gateOnOpens, exitNo, "not judged: the template has changed, which alters a condition", "+ {{ if "+condition+" }}")
	}

	base = base.with(file, withBranch("and .Release.IsUpgrade .Values.open"))
	inChange(t, base, tree{"a.yaml": fluxChartWith("open: true")})
	policySays(t, gateOnOpens, exitNo, ".Values.open has changed")

	inChange(t, base, tree{"a.yaml": fluxChartWith("image: v2")})
	policySays(t, gateOnOpens, exitOK, "nothing differs")
}

func TestTheRemovalOfTheLastDeployerIsNotJudged(t *testing.T) {
	inChange(t, shopChart.with("a.yaml", argoAppWith("path: chart")), tree{"a.yaml": ""})
	policySays(t, gateOnOpens, exitNo, "not judged: Flux or Argo CD no longer deploys anything")
	policySays(t, "ci head base --fail-on-diff opens", exitOK)
}
