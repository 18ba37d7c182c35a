package cmd

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestARemoteReleaseThatLosesASelectedNameIsNotJudged(t *testing.T) {
	flux := func(name, spec string) string {
		return strings.NewReplacer("metadata: {name: shop}", "metadata: {name: "+name+"}", "spec: {", "spec: {"+spec).Replace(remoteRelease)
	}
	argo := func(helm string) string {
		return "{apiVersion: argoproj.io/v1alpha1, kind: Application, metadata: {name: db}, " +
			"spec: {destination: {namespace: default}, source: {chart: a, targetRevision: 1.0.0, helm: {" + helm + "}}}}"
	}
	kustomize := func(name string) string {
		return "{resources: [../policy], helmCharts: [{name: a, repo: 'https://charts.example.com', version: 1.0.0, releaseName: " + name + "}]}"
	}

	for name, c := range map[string]struct{ file, old, now string }{
		"a renamed HelmRelease":           {"app/a.yaml", flux("db", ""), flux("sql", "")},
		"a release name in Flux":          {"app/a.yaml", flux("db", ""), flux("db", "releaseName: sql, ")},
		"a release name in Argo CD":       {"app/a.yaml", argo(""), argo("releaseName: sql")},
		"a release name among the charts": {"app/kustomization.yaml", kustomize("db"), kustomize("sql")},
	} {
		t.Run(name, func(t *testing.T) {
			base := tree{
				"app/kustomization.yaml":    "resources: [../policy, a.yaml]",
				"policy/kustomization.yaml": "resources: [policy.yaml]",
				"policy/policy.yaml":        dbPolicy(ingressFromWeb),
			}
			inChange(t, base.with(c.file, c.old), tree{c.file: c.now})
			policySays(t, gateOnNewOpens, exitNo, "not judged", "the name db, which policies select")

			other := strings.ReplaceAll(dbPolicy(ingressFromWeb), "app: db", "app: cache")
			inChange(t, base.with(c.file, c.old).with("policy/policy.yaml", other), tree{c.file: c.now})
			require.NotContains(t, policySays(t, gateOnNewOpens, exitOK), "not judged")
		})
	}

	t.Run("a release that is only removed passes", func(t *testing.T) {
		rest := dbPolicy(ingressFromWeb) + flux("wiki", "")
		inChange(t, tree{"a.yaml": rest + flux("db", "")}, tree{"a.yaml": rest})
		policySays(t, gateOnNewOpens, exitOK)
	})
}

func TestARenamedPolicyKeepsItsOldFindings(t *testing.T) {
	policy := dbPolicy("policyTypes: [Egress]\n  " +
		"egress: [{to: [{ipBlock: {cidr: 198.51.0.0/16, except: [198.51.100.0/24]}}]}, {to: [{ipBlock: {cidr: 198.51.96.0/20}}]}]")
	renamed := strings.Replace(policy, "{name: db}", "{name: database}", 1)

	inChange(t, tree{"pods.yaml": webAndDB, "policy.yaml": policy}, tree{"policy.yaml": renamed})
	policySays(t, "ci base head", exitNo, "WL111", "NetworkPolicy default/database egress[1]")
	policySays(t, "ci base head --new-only", exitOK, "nothing differs")

	write(t, "head/policy.yaml", renamed+strings.ReplaceAll(policy, "db", "web"))
	policySays(t, "ci base head --new-only", exitNo, "1 finding,")
}
