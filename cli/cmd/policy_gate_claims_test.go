package cmd

import (
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// policyIn returns a NetworkPolicy for the pods of an application. Its name is NAMESPACE/NAME.
func policyIn(name, app, rules string) string {
	namespace, name, _ := strings.Cut(name, "/")
	return "{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {name: " + name + ", namespace: " + namespace + "}, " +
		"spec: {podSelector: {matchLabels: {app: " + app + "}}, " + rules + "}}\n---\n"
}

func TestAnOverrideThatReplacesASelectedNameIsNotJudged(t *testing.T) {
	for name, release := range map[string]func(values string) string{
		"the name of the release": func(values string) string {
			return strings.Replace(releaseWith(values), "{name: shop}", "{name: blog}", 1)
		},
		"the name of the chart": func(values string) string {
			return strings.Replace(releaseWith(values), "OCIRepository, name: shop", "OCIRepository, name: blog", 1)
		},
		"a chart of Argo CD": func(values string) string {
			return "{apiVersion: argoproj.io/v1alpha1, kind: Application, metadata: {name: a}, spec: {source: {chart: blog, helm: {valuesObject: {" + values + "}}}}}"
		},
		"a chart of kustomize": func(values string) string {
			return "helmCharts: [{name: blog, repo: 'https://charts.example.com', valuesInline: {" + values + "}}]"
		},
	} {
		t.Run(name, func(t *testing.T) {
			file := "blog/release.yaml"
			if strings.Contains(name, "kustomize") {
				file = "blog/kustomization.yaml"
			}
			base := tree{"policy.yaml": policyIn("default/blog", "blog", "ingress: []"), file: release("nameOverride: ''")}

			for _, values := range []string{"nameOverride: news", "global: {nameOverride: news}"} {
				inChange(t, base, tree{file: release(values)})
				policySays(t, gateWithRemote, exitNo, "changes the name blog, which policies select")
				policySays(t, strings.Replace(gateWithRemote, "base head", "head base", 1), exitNo, "changes the name blog")

				inChange(t, base.with("policy.yaml", policyIn("default/mail", "mail", "ingress: []")), tree{file: release(values)})
				policySays(t, gateWithRemote, exitOK)
			}

			inChange(t, base, tree{file: release("podLabels: {app: news}")})
			policySays(t, gateWithRemote, exitNo, "changes the label app")

			inChange(t, base, tree{file: release("cache: {nameOverride: news}")})
			policySays(t, gateWithRemote, exitOK)
			inChange(t, base.with("policy.yaml", policyIn("default/cache", "cache", "ingress: []")), tree{file: release("cache: {nameOverride: news}")})
			policySays(t, gateWithRemote, exitNo, "changes the name cache")
		})
	}
}

func TestASelectedPodLabelInUnrenderedValuesIsOnlyNotJudged(t *testing.T) {
	forOperator := func(spec string) string { return customResource("Cache", "spec: {"+spec+"}") }
	for _, object := range []func(string) string{releaseWith, forOperator} {
		for _, key := range []string{"client", "netpol.example.com/client"} {
			policy := dbPolicy("ingress: [{from: [{podSelector: {matchLabels: {" + key + ": db}}}]}]")
			base := tree{"kustomization.yaml": "resources: [a.yaml, b.yaml]", "a.yaml": webAndDB + policy, "b.yaml": object("size: 1")}

			for _, values := range []string{"podLabels: {" + key + ": db}", "pod: {labels: {" + key + ": db}}"} {
				inChange(t, base, tree{"b.yaml": object("size: 1, " + values)})
				out := policySays(t, gateWithRemote, exitNo, "changes the label "+key)
				require.NotContains(t, out, "may make policies")
				policySays(t, "ci head base --skip-remote --new-only", exitOK, "changes the label "+key)
			}
		}
	}
}

func TestAnApplicationThatIsRetiredWithItsNamespaceOpensNothing(t *testing.T) {
	const namespace = "{apiVersion: v1, kind: Namespace, metadata: {name: forum}}\n---\n"
	releaseIn := func(namespace, name string) string {
		return strings.Replace(remoteRelease, "{name: shop}", "{name: "+name+", namespace: "+namespace+"}", 1)
	}
	release := releaseIn("forum", "board")
	policies := policyIn("forum/board", "board", "ingress: [{from: [{podSelector: {matchLabels: {app: proxy}}}]}]") +
		strings.Replace(policyIn("forum/all", "none", "policyTypes: [Ingress, Egress]"), "matchLabels: {app: none}", "", 1)

	for _, others := range []string{webAndDB + dbPolicy(ingressFromWeb), releaseIn("shop", "shop") + policyIn("shop/db", "db", "ingress: []")} {
		for name, c := range map[string]struct {
			before, after string
			code          int
		}{
			"all goes":                       {namespace + release + policies, "", exitOK},
			"another application comes":      {namespace + release + policies, releaseIn("news", "news"), exitOK},
			"only the policies go":           {namespace + release + policies, namespace + release, exitNo},
			"the release stays":              {namespace + release + policies, release, exitNo},
			"the namespace stays":            {namespace + release + policies, namespace, exitNo},
			"the release moves":              {namespace + release + policies, releaseIn("news", "board"), exitNo},
			"the pods come from other input": {namespace + policies, "", exitNo},
		} {
			t.Run(name, func(t *testing.T) {
				inChange(t, tree{"a.yaml": others + c.before}, tree{"a.yaml": others + c.after})
				out := policySays(t, gateWithRemote, c.code)
				if c.code == exitOK {
					require.NotContains(t, out, "deny becomes allow")
				}
			})
		}
	}
}

func TestBothWaysToNameANamespaceCoverEachOther(t *testing.T) {
	byName := func(namespace, pods string) string {
		return "{namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: " + namespace + "}}" + pods + "}"
	}
	const web = "podSelector: {matchLabels: {app: web}}"

	for _, c := range []struct {
		wide, narrow string
		code         int
	}{
		{byName("default", ""), "{" + web + "}", exitOK},
		{"{podSelector: {}}", byName("default", ", "+web), exitOK},
		{byName("ops", ""), "{" + web + "}", exitNo},
	} {
		onPort := func(port string) tree {
			return tree{"a.yaml": remoteRelease + webAndDB + dbPolicy("ingress: [{from: ["+c.wide+"]}, {from: ["+c.narrow+"], ports: [{port: "+port+"}]}]")}
		}
		inChange(t, onPort("80"), onPort("81"))
		out := policySays(t, gateWithRemote, c.code)
		if c.code == exitOK {
			require.NotContains(t, out, "may allow more")
		}
	}
}

func TestASelectorOfAHarmlessKindIsNoRuleInAnUnreadFile(t *testing.T) {
	const selector = "conditions: [{namespaceSelector: {matchLabels: {vault: open}}}]"
	const gate = gateOnOpens + " --root app"

	store := "{apiVersion: external-secrets.io/v1, kind: ClusterSecretStore, metadata: {name: vault}, spec: {" + selector + "}}"
	inChange(t, shopApp, tree{"extra/a.yaml": store})
	require.NotContains(t, policySays(t, gate, exitOK, "extra/a.yaml"), "adds peer")

	for _, mayHaveRules := range []string{
		customResource("Guard", "spec: {"+selector+"}"),
		"{apiVersion: v1, kind: ConfigMap, metadata: {name: a}, data: {values: '" + selector + "'}}",
		"{apiVersion: argoproj.io/v1alpha1, kind: Application, metadata: {name: a}, spec: {source: {chart: a, helm: {valuesObject: {" + selector + "}}}}}",
	} {
		inChange(t, shopApp, tree{"extra/a.yaml": mayHaveRules})
		policySays(t, gate, exitNo, "adds peer")
	}
}

func TestAPolicyThatChangesItsSubjectTakesNothingFromItsNewPods(t *testing.T) {
	const fromOffice = "ingress: [{from: [{ipBlock: {cidr: 192.0.2.0/24}}]}]"
	closed := webAndDB + policyIn("default/closed", "db", "ingress: []")
	inChange(t, tree{"a.yaml": closed + policyIn("default/office", "web", fromOffice)}, tree{"a.yaml": closed + policyIn("default/office", "db", fromOffice)})

	out := policySays(t, gateOnOpens, exitNo)
	require.Regexp(t, `for pods with app=web:\s+removes isolation of ingress\n.*for pods with app=db:\s+selects these instead of pods with app=web\n`, out)
}

func TestSARIFNamesARemovedTestByItsPathInTheRepository(t *testing.T) {
	const test = "{apiVersion: weir.net/v1, kind: PolicyTest, metadata: {name: t}, expect: [{from: web, to: db, port: 1, verdict: allow}]}"
	inRepository(t, "deploy/a.yaml", webAndDB+dbPolicy(ingressFromWeb), "deploy/db_test.yaml", test)
	commitAll(t)
	require.NoError(t, os.Remove("deploy/db_test.yaml"))

	policySays(t, "ci HEAD deploy --sarif out.sarif", exitOK, "HEAD:deploy/db_test.yaml:1")
	text, err := os.ReadFile("out.sarif")
	require.NoError(t, err)
	require.Contains(t, string(text), `"uri": "deploy/db_test.yaml"`)
	require.NotContains(t, string(text), "HEAD:deploy")
}

func TestInitChoosesProductionForEveryApplication(t *testing.T) {
	for _, layout := range []string{"apps/APP/ENV", "envs/ENV/APP"} {
		t.Run(layout, func(t *testing.T) {
			inRepository(t)
			apps := []string{"blog", "products", "shop"}
			dirOf := func(app, environment string) string {
				return strings.NewReplacer("APP", app, "ENV", environment).Replace(layout)
			}
			for _, app := range apps {
				write(t, "bases/"+app+"/all.yaml", appNamed(app)+policyIn("default/"+app, app, "ingress: []"))
				write(t, "bases/"+app+"/kustomization.yaml", "resources: [all.yaml]")
				for _, environment := range []string{"dev", "preprod", "prod"} {
					write(t, dirOf(app, environment)+"/kustomization.yaml", "resources: [../../../bases/"+app+"]")
				}
			}

			policySays(t, "init .", exitOK)
			settings, err := os.ReadFile(".weir.yaml")
			require.NoError(t, err)
			for _, app := range apps {
				require.Contains(t, string(settings), dirOf(app, "prod"))
				require.NotContains(t, string(settings), dirOf(app, "dev"))
			}
		})
	}
}
