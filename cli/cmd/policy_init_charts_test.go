package cmd

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

const shopURL = "https://example.com/shop"

func applicationOfChart(name, url, helm string) string {
	return "apiVersion: argoproj.io/v1alpha1\nkind: Application\nmetadata:\n  name: " + name + "\nspec:\n  source:\n    path: chart\n" +
		"    repoURL: " + url + "\n    " + helm + "\n"
}

func TestInitProposesRenderForAHelmfileThatDeploysThePolicies(t *testing.T) {
	inChange(t, withHelmfile, nil)
	policySays(t, "init head", exitOK, "render: helmfile --file helmfile.yaml.gotmpl template", "--run-render")

	inChange(t, shopApp, tree{"bootstrap/helmfile.yaml": "releases: []"})
	require.NotContains(t, policySays(t, "init head", exitOK, "1 policy"), "render:")
}

func TestInitTurnsPoliciesOnDespiteASampleApplication(t *testing.T) {
	base := shopChart.with("chart/values.yaml", "networkPolicy: {enabled: false}").
		with("chart/templates/policy.yaml", "{{ if .Values.networkPolicy.enabled }}\n"+openDB+"{{ end }}").
		with("argo.yaml", applicationOfChart("db", shopURL, ""))
	inChange(t, base, tree{"argo.yaml": applicationOfChart("db", shopURL, "helm: {valuesObject: {networkPolicy: {enabled: false}}}")})

	policySays(t, "init base", exitOK, "networkPolicy.enabled=true", "1 policy")
	policySays(t, "init head", exitOK, "0 policies")
}

func TestInitFindsThePoliciesThatChartsTakeFromALibrary(t *testing.T) {
	files := tree{
		"charts/lib/Chart.yaml":         "{apiVersion: v2, name: lib, version: 1.0.0, type: library}",
		"charts/lib/templates/_net.tpl": "{{ define \"lib.networkPolicy\" }}{{ if ((.Values.security).networkPolicy).enabled }}\n" + openDB + "{{ end }}{{ end }}",
		"tests/pod_test.yaml":           "{suite: pods, tests: [{kind: Pod}]}",
		"utils/pull.yaml":               appNamed("pull"),
	}
	for _, name := range []string{"a", "b"} {
		files["charts/"+name+"/Chart.yaml"] = "{apiVersion: v2, name: " + name + ", version: 1.0.0, dependencies: [{name: lib, version: 1.0.0, repository: 'file://../lib'}]}"
		files["charts/"+name+"/templates/pods.yaml"] = webAndDB
		files["charts/"+name+"/templates/net.yaml"] = `{{ include "lib.networkPolicy" . }}`
	}

	inChange(t, files, nil)
	policySays(t, "init head", exitOK, "root:\n- charts/a\nset:\n- security.networkPolicy.enabled=true", "1 policy", "with policies: charts/b")
}

func TestInitCompletesTheValuesOfAnAppOfApps(t *testing.T) {
	application := applicationOfChart("{{ . }}", "{{ $.Values.git.url }}", "helm: {valueFiles: ['{{ $.Values.stage }}.yaml']}")
	inChange(t, shopChart, tree{
		".git/config":               "url = https://user:made-up@example.com/shop.git",
		"chart/prod.yaml":           "client: batch",
		"index/Chart.yaml":          chartFile,
		"index/values.apps.yaml":    "apps: [db]",
		"index/values.lab.yaml":     "zone: a",
		"index/values.prod.yaml":    "zone: b",
		"index/templates/apps.yaml": "{{ range .Values.apps }}\n" + application + "{{ end }}{{ .Values.optional }}",
	})

	policySays(t, "init head", exitOK, "set:\n- git.url="+shopURL+"\n- stage=prod\n", "values:\n- index/values.apps.yaml\n- index/values.prod.yaml\n")
	policySays(t, "explain -f head batch db 80", exitOK)
}

func TestEncryptedValuesStopOnlyWhatMayDependOnThem(t *testing.T) {
	const password = "password: ENC[AES256_GCM,data:YQ==,type:str]"
	base := shopChart.with("argo.yaml", applicationOfChart("db", shopURL, "helm: {valueFiles: ['secrets://keys.yaml']}")).with("chart/keys.yaml", password)
	inChange(t, base, tree{"chart/keys.yaml": strings.Replace(password, "YQ", "Yg", 1)})
	policySays(t, gateOnOpens, exitOK, "1 policy", "not decrypted")

	write(t, "head/chart/keys.yaml", strings.Replace(password, "password", "client", 1))
	policySays(t, gateOnOpens, exitFailed)

	write(t, "head/chart/keys.yaml", strings.Replace(password, "type:str", "type:bool", 1))
	policySays(t, gateOnOpens, exitFailed, "encrypted switch")
}

func TestInitWarnsIfItReadsFewOfThePolicies(t *testing.T) {
	const warning = "warning: init has read"
	app := func(name string) []string {
		return []string{name + "/kustomization.yaml", "resources: [all.yaml]", name + "/all.yaml", webAndDB + dbPolicy("ingress: [{ports: [{port: "+fmt.Sprint(len(name))+"}]}]")}
	}

	inRepository(t, slices.Concat(app("a"), app("bb"), app("examples/c"))...)
	require.NotContains(t, policySays(t, "init", exitOK), warning)

	inRepository(t, slices.Concat(app("a"), app("bb"), app("ccc"))...)
	policySays(t, "init", exitOK, warning+" 1 of 3 files with policies; check that weir policy validate . reads", "--root")

	inRepository(t, "helmfile.yaml", "releases: [{name: shop, chart: ./chart}]", "chart/Chart.yaml", chartFile, policyTemplate, openDB)
	policySays(t, "init", exitOK, warning+" 0 of 1 file with policies; check that weir policy validate . --run-render reads")
}
