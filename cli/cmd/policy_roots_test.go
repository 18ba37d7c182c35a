package cmd

import (
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// inCopyOf changes into a copy of a folder of testdata/gate.
func inCopyOf(t *testing.T, name string) {
	dir := t.TempDir()
	require.NoError(t, os.CopyFS(dir, os.DirFS("testdata/gate/"+name)))
	t.Chdir(dir)
}

func TestAnApplicationThatIsTurnedOffStopsNoLaterRun(t *testing.T) {
	for name, wikiHasDeployer := range map[string]bool{"a folder": false, "a folder with its deployer": true} {
		t.Run(name, func(t *testing.T) {
			inCopyOf(t, "app-turned-off")
			if wikiHasDeployer {
				require.NoError(t, os.Rename("head/cluster/wiki.yaml", "head/apps/wiki.yaml"))
			}
			policySays(t, "ci base head --fail-on-diff opens", exitOK, "wiki/wiki")
			policySays(t, "ci head base --fail-on-diff opens", exitNo, "wiki/wiki")
			policySays(t, "validate head", exitOK, "1 policy, 2 pods")

			require.NoError(t, os.CopyFS("next", os.DirFS("head")))
			policySays(t, "ci head next --fail-on-diff any", exitOK, "nothing differs")
			write(t, "next/apps/wiki/all.yaml", webAndDB+dbPolicy(ingressFromWeb))
			policySays(t, "ci head next", exitOK, "1 other environment touched")

			require.NoError(t, os.Remove("head/.weir.yaml"))
			policySays(t, "validate head", exitFailed, "holds several")
		})
	}
}

func TestSettingsWithoutARootDoNotChooseBetweenTwoClusters(t *testing.T) {
	const flux = "{apiVersion: kustomize.toolkit.fluxcd.io/v1, kind: Kustomization, metadata: {name: a}, spec: {path: ./X, sourceRef: {name: flux-system}}}"
	inChange(t, shopOverlays.with(".weir.yaml", "new-only: true").with("clusters/prod/a.yaml", strings.Replace(flux, "X", "prod", 1)),
		tree{"clusters/dev/a.yaml": strings.Replace(flux, "X", "dev", 1)})
	policySays(t, "validate base", exitOK)
	policySays(t, "ci base head", exitFailed, "holds several")
}

func TestInitAndValidateNameTheChartsThatTheyLeaveOut(t *testing.T) {
	inCopyOf(t, "chart-collection")
	policySays(t, "init base --force", exitOK, "root:\n- charts/a\n", "2 charts left out",
		"with policies: charts/tenant (fails to render)\n", "without a sign of a policy: charts/b\n")
	policySays(t, "validate base", exitOK, "charts which the roots do not deploy, in base/charts/tenant")
}

func TestInitJoinsChartsOnlyIfAPolicyOfOneSelectsAPodOfTheOther(t *testing.T) {
	charts := tree{}
	for name, objects := range map[string]string{
		"db":    appNamed("db") + dbPolicy(ingressFromWeb),
		"web":   appNamed("web"),
		"batch": appNamed("batch") + strings.ReplaceAll(dbPolicy("ingress: []"), "db", "batch"),
		"wiki":  appNamed("wiki"),
	} {
		charts["charts/"+name+"/Chart.yaml"] = chartFile
		charts["charts/"+name+"/templates/all.yaml"] = objects
	}
	charts["charts/db/templates/more.yaml"] = webPolicy("egress: [{}]")

	inGatedChange(t, charts, tree{"charts/batch/templates/all.yaml": appNamed("batch") + strings.ReplaceAll(dbPolicy("ingress: [{from: [{podSelector: {}}]}]"), "db", "batch")})
	policySays(t, "init base --force", exitOK, "root:\n- charts/db\n- charts/web\n", "2 policies, 2 pods", "with policies: charts/batch\n", "policy: charts/wiki\n")
	policySays(t, "ci base head --fail-on-diff opens", exitNo, "-- charts/batch\n", "deny becomes allow")
}

func TestAChangeOfADependencyReachesTheChartsThatWereLeftOut(t *testing.T) {
	dependingOn := func(name, other string) string {
		return "{apiVersion: v2, name: " + name + ", version: 1.0.0, dependencies: [{name: " + other + ", version: 1.0.0, repository: 'file://../" + other + "'}]}"
	}
	base := shopApp.with(".weir.yaml", "root: [app]")
	base["outer/Chart.yaml"] = dependingOn("outer", "inner")
	base["outer/templates/all.yaml"] = shopApp["app/pods.yaml"] + dbPolicy(`ingress: [{from: [{podSelector: {matchLabels: {app: {{ include "client" . }} } } }]}]`)
	base["inner/Chart.yaml"] = dependingOn("inner", "shop")
	base["shop/Chart.yaml"] = chartFile
	base["shop/templates/_client.tpl"] = `{{ define "client" }}web{{ end }}`

	inChange(t, base, tree{"shop/templates/_client.tpl": `{{ define "client" }}batch{{ end }}`})
	policySays(t, "ci base head --fail-on-diff opens", exitNo, "-- outer\n", "default/batch -> default/db")
}

func TestInitPrefersPoliciesThatAreTurnedOffToAChartOfRemoteApplications(t *testing.T) {
	inChange(t, shopChart, tree{
		"chart/values.yaml":           "networkPolicy: {enabled: false}",
		"chart/templates/policy.yaml": "{{ if .Values.networkPolicy.enabled }}\n" + openDB + "{{ end }}",
		"addons/Chart.yaml":           chartFile,
		"addons/templates/a.yaml":     remoteRelease,
	})
	policySays(t, "init head", exitOK, "root:\n- chart\n", "1 policy")
}

func TestInitFindsTheVersionOfKubernetesThatAChartAccepts(t *testing.T) {
	const check = `{{ if semverCompare ">=1.34-0" .Capabilities.KubeVersion.Version }}{{ fail (toYaml "not tested") }}{{ end }}`
	inChange(t, shopChart.with("chart/templates/check.tpl", check), tree{"chart/templates/check.tpl": strings.Replace(check, "1.34", "1.2", 1)})
	policySays(t, "init base", exitOK, `kube-version: "1.33"`, "1 policy")
	require.NotContains(t, policySays(t, "init head", exitOK, "1 problem"), "kube-version:")
}

func TestAPolicyThatAChartInsertsByAComputedNameIsComparedInItsCluster(t *testing.T) {
	const app = "{apiVersion: argoproj.io/v1alpha1, kind: Application, metadata: {name: X}, spec: {destination: {name: X}, source: {repoURL: 'https://git.example/a', path: chart}}}\n---\n"
	inGatedChange(t, tree{
		"argo/a.yaml":               strings.ReplaceAll(app, "X", "prod") + strings.ReplaceAll(app, "X", "dev"),
		"chart/Chart.yaml":          chartFile,
		"chart/templates/pods.yaml": shopApp["app/pods.yaml"],
		"chart/templates/env.yaml":  `{{ .Files.Get (printf "%s/policy.yaml" .Release.Name) }}`,
		"chart/prod/policy.yaml":    dbPolicy(ingressFromWeb),
		"chart/dev/policy.yaml":     dbPolicy(ingressFromWeb),
	}, tree{"chart/dev/policy.yaml": dbPolicy("ingress: [{from: [{podSelector: {}}]}]")})
	policySays(t, "ci base head --fail-on-diff opens", exitNo, "-- cluster dev\n", "default/batch -> default/db")
}

func TestInitAcceptsTheRemoteInputOfOtherRoots(t *testing.T) {
	base := shopChart.with("wiki/Chart.yaml", "{apiVersion: v2, name: wiki, version: 1.0.0, dependencies: [{name: redis, version: 1.0.0, repository: 'oci://example.com'}]}")
	inGatedChange(t, base, tree{"wiki/templates/policy.yaml": dbPolicy(ingressFromWeb)})
	policySays(t, "ci base head", exitOK, "-- wiki\n", "becomes isolated")
}

func TestInitTakesFixturesOnlyIfThereIsNothingElse(t *testing.T) {
	fixtures := tree{"hack/e2e-suite/a.yaml": appNamed("probe") + webPolicy("ingress: [{}]"), "tests/a.yaml": appNamed("client")}
	inChange(t, fixtures, shopChart.with("namespace.yaml", "{apiVersion: v1, kind: Namespace, metadata: {name: default}}"))
	policySays(t, "init base", exitOK, "1 policy, 2 pods")
	policySays(t, "init head", exitOK, "root:\n- chart\n- namespace.yaml\n", "1 policy, 3 pods", "not chosen: --root hack/e2e-suite")
}

func TestTheValuesOfAGitGeneratorAreFilledIn(t *testing.T) {
	inCopyOf(t, "git-values")
	policySays(t, "explain -f . --root argo shop/web shop/db 5432", exitOK)

	text, err := os.ReadFile("argo/set.yaml")
	require.NoError(t, err)
	write(t, "argo/set.yaml", strings.NewReplacer("goTemplate: true", "goTemplate: false", "{{ .", "{{ ").Replace(string(text)))
	policySays(t, "explain -f . --root argo shop/web shop/db 5432", exitOK)
}

func TestTheGateNamesAnExpectationThatAChangeRemoves(t *testing.T) {
	inCopyOf(t, "test-gone")
	policySays(t, "ci base head", exitOK, "base/db_test.yaml:5: note [test]: removed: 198.51.100.7 -> db:5432 must be denied; HEAD does not meet it",
		"the change removes 1 expectation, of which HEAD does not meet 1")

	require.NoError(t, os.CopyFS("moved", os.DirFS("base")))
	require.NoError(t, os.Rename("moved/db_test.yaml", "moved/all_test.yaml"))
	require.NotContains(t, policySays(t, "ci base moved", exitOK), "remove")
	require.NoError(t, os.Remove("moved/all_test.yaml"))
	policySays(t, "ci base moved --markdown -", exitOK, "must be denied\n", "does not meet 0")
}

func TestAMisspeltTestIsNeverDroppedSilently(t *testing.T) {
	const test = "apiVersion: weir.net/v1\nkind: PolicyTest\nmetadata: {name: db}\nexpect: [{from: web, to: db, port: 5432, verdict: allow}]\n"
	layouts := map[string]tree{
		"plain files":     {"app/all.yaml": webAndDB + dbPolicy(ingressFromWeb)},
		"a kustomization": shopApp,
		"chosen roots":    shopOverlays.with(".weir.yaml", "root: [prod]"),
	}
	for name, layout := range layouts {
		t.Run(name, func(t *testing.T) {
			inChange(t, layout.with("app/good_test.yaml", test), nil)
			for _, typo := range [][2]string{
				{"PolicyTest", "PolicyTset"}, {"PolicyTest", "policytest"}, {"PolicyTest", "Test"}, {"kind:", "Kind:"}, {"kind: PolicyTest\n", ""},
				{"weir.net", "wier.net"}, {"apiVersion", "apiversion"},
			} {
				write(t, "head/app/db_test.yaml", strings.Replace(test, typo[0], typo[1], 1))
				for _, command := range []string{"validate head", "test head", "ci base head", "ci base head --new-only"} {
					code, out, errOut := runWeir(t, strings.Fields("policy "+command)...)
					require.NotEqual(t, exitOK, code, "%s with %s", command, typo)
					require.Contains(t, out+errOut, "db_test.yaml")
				}
			}
			require.NotContains(t, policySays(t, "init head --force", exitOK), "exclude")

			require.NoError(t, os.Remove("head/app/db_test.yaml"))
			require.NoError(t, os.Rename("head/.weir.yaml", "base/.weir.yaml"))
			policySays(t, "init head", exitOK)
			for _, file := range []string{"db_test.yam", "db_test.YAML", "db.yaml.txt", "db_test", ".db_test.yaml"} {
				write(t, "head/app/"+file, test)
				for _, command := range []string{"validate head", "test head", "ci base head", "ci base head --new-only"} {
					policySays(t, command, exitOK, "head/app/"+file+":1", "this test is not run")
				}
				require.NoError(t, os.Remove("head/app/"+file))
			}
		})
	}
}

func TestTheSummaryCountsNeitherRemoteReleasesNorMadeUpPods(t *testing.T) {
	release := func(namespace, name string) string {
		return "{apiVersion: helm.toolkit.fluxcd.io/v2, kind: HelmRelease, metadata: {name: " + name + ", namespace: " + namespace + "}}\n---\n"
	}
	policy := func(namespace, name, labels string) string {
		return "{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {name: " + name + ", namespace: " + namespace + "}, spec: {podSelector: {matchLabels: {" +
			labels + "}}, ingress: [{from: [{namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: edge}}, podSelector: {matchLabels: {role: proxy}}}]}]}}\n---\n"
	}
	inRepository(t, "a.yaml", appNamed("tool")+release("media", "music")+policy("media", "music", "app: music")+
		"{apiVersion: argoproj.io/v1alpha1, kind: Application, metadata: {name: bundle}, spec: {source: {chart: bundle}}}\n---\n"+
		"{apiVersion: argoproj.io/v1alpha1, kind: Application, metadata: {name: wiki}, spec: {source: {chart: wiki}, destination: {namespace: docs}}}")

	policySays(t, "table -o summary", exitOK,
		"Unprotected: 1 of 1 workload; remote charts are not checked\n",
		"not counted: remote releases (2): docs/wiki, media/music\n",
		"not counted: made-up pods (2): edge/proxy~, media/music~\n",
		"Policies let the internet reach: 1 workload\n",
		"Namespaces: 1\n  default: 1 workload, 0 isolated for ingress")
}
