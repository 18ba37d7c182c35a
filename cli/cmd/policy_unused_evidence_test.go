package cmd

import (
	"fmt"
	"maps"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// ingressPolicy returns a NetworkPolicy without a namespace, by which an app admits some clients.
func ingressPolicy(name, app string, clients ...string) string {
	text := fmt.Sprintf("apiVersion: networking.k8s.io/v1\nkind: NetworkPolicy\nmetadata:\n  name: %s\n", name)
	text += fmt.Sprintf("spec:\n  podSelector: {matchLabels: {app: %s}}\n  ingress:\n    - from:\n", app)
	for _, client := range clients {
		text += fmt.Sprintf("        - podSelector: {matchLabels: {app: %s}}\n", client)
	}
	return text
}

func placedIn(namespace, policy string) string {
	return strings.Replace(policy, "metadata:\n", "metadata:\n  namespace: "+namespace+"\n", 1)
}

func podWithoutNamespace(name string) string {
	return strings.Replace(podNamed(name), "namespace: shop, ", "", 1)
}

func applicationFor(name, path, server string) string {
	const format = "---\n{apiVersion: argoproj.io/v1alpha1, kind: Application, metadata: {name: %s, namespace: argocd}, " +
		"spec: {destination: {namespace: shop, server: %q}, source: {repoURL: 'https://example.com/shop', path: %s}}}\n"
	return fmt.Sprintf(format, name, server, path)
}

const (
	ownServer = "https://kubernetes.default.svc"

	setForAllClusters = "{apiVersion: argoproj.io/v1alpha1, kind: ApplicationSet, metadata: {name: shop}, spec: {generators: [{clusters: {}}], " +
		"template: {metadata: {name: shop}, spec: {destination: {server: '{{server}}'}, source: {repoURL: 'https://example.com/shop', path: p}}}}}\n"

	fluxForPolicies = "{apiVersion: kustomize.toolkit.fluxcd.io/v1, kind: Kustomization, metadata: {name: policies, namespace: flux-system}, " +
		"spec: {path: ./p, targetNamespace: shop, sourceRef: {kind: GitRepository, name: flux-system}}}\n"
)

// unusedIn runs in a repository, with a cluster that has db and worker, and a record in which web calls db.
func unusedIn(t *testing.T, top, args string) (code int, out, errOut string) {
	t.Chdir(top)
	record := savedRecord(t, recordOf(verdictsOf(shopWeb, shopDB, 5432)))
	common := []string{"policy", "unused", "--replay", record, "--kubeconfig", clusterWithIdleWorker(t, "")}
	return runWeir(t, append(common, strings.Fields(args)...)...)
}

func TestAPolicyStaysUntilItsPlaceIsKnownAndTheAdviceRemovesOnlyWhatIsGone(t *testing.T) {
	const overlay = "namespace: shop\nresources: [../p]\n"
	for name, c := range map[string]struct {
		more           map[string]string
		advice, follow string
	}{
		"a plain folder": {advice: "nothing names the namespace; give it with -n", follow: "p -n shop"},
		"Argo CD": {
			more:   map[string]string{"apps/p.yaml": applicationFor("policies", "p", ownServer)},
			advice: "Application policies in apps/p.yaml deploys the file to the namespace shop; give -n shop",
			follow: "p -n shop",
		},
		"Flux": {
			more:   map[string]string{"cluster/p.yaml": fluxForPolicies},
			advice: "Kustomization policies in cluster/p.yaml deploys the file to the namespace shop; give -n shop",
			follow: "p -n shop",
		},
		"an overlay": {
			more:   map[string]string{"p/kustomization.yaml": "resources: [db.yaml, old.yaml]\n", "prod/kustomization.yaml": overlay},
			advice: "give the directory . and --root prod",
			follow: ". --root prod",
		},
	} {
		t.Run(name, func(t *testing.T) {
			files := map[string]string{"p/db.yaml": ingressPolicy("db", "db", "web"), "p/old.yaml": ingressPolicy("old", "old", "web")}
			maps.Copy(files, c.more)
			top := repositoryOf(t, files)

			_, out, _ := unusedIn(t, top, "p")
			require.NotContains(t, out, "gone:")

			code, out, errOut := unusedIn(t, top, "p --remove")
			require.Equal(t, exitOK, code, errOut)
			require.Contains(t, errOut, c.advice)
			require.Contains(t, out, "nothing was removed; the warnings say why")
			require.Equal(t, files, filesIn(t, top))

			code, _, errOut = unusedIn(t, top, c.follow+" --remove")
			require.Equal(t, exitOK, code, errOut)
			require.NotContains(t, filesIn(t, top), "p/old.yaml", errOut)
			require.Equal(t, files["p/db.yaml"], filesIn(t, top)["p/db.yaml"])
		})
	}
}

func TestAFileStaysIfAnotherPlaceMayNeedIt(t *testing.T) {
	const (
		overlay = "namespace: shop\nresources: [../p]\n"
		listed  = "resources: [db.yaml, importer.yaml]\n"
	)
	for name, c := range map[string]struct {
		more      map[string]string
		args, why string
	}{
		"two overlays share a base": {
			more: map[string]string{
				"p/kustomization.yaml":       listed,
				"prod/kustomization.yaml":    overlay,
				"staging/kustomization.yaml": "namespace: shop\nresources: [../p, pods.yaml]\n",
				"staging/pods.yaml":          podNamed("importer"),
			},
			args: ". --root prod",
			why:  "several places deploy the file (prod, staging)",
		},
		"the other overlay does not build": {
			more: map[string]string{
				"p/kustomization.yaml":       listed,
				"prod/kustomization.yaml":    overlay,
				"staging/kustomization.yaml": "resources: [missing.yaml, ../p]\npatches: [{path: missing.yaml}]\n",
			},
			args: ". --root prod",
			why:  "several places deploy the file (prod, staging)",
		},
		"an overlay builds on the chosen one": {
			more: map[string]string{"p/kustomization.yaml": listed, "staging/kustomization.yaml": overlay},
			args: "p",
			why:  "the overlay staging uses the file",
		},
		"two Applications deploy the folder": {
			more: map[string]string{"apps/p.yaml": applicationFor("prod", "p", ownServer) + applicationFor("staging", "p", "https://staging.example.com")},
			args: "p",
			why:  "several places deploy the file (Application prod in apps/p.yaml, Application staging in apps/p.yaml)",
		},
		"the shared base lies outside the given overlay": {
			more: map[string]string{"p/kustomization.yaml": listed, "prod/kustomization.yaml": overlay, "staging/kustomization.yaml": overlay},
			args: "prod",
			why:  "several places deploy the file (prod, staging)",
		},
		"one kustomization deploys the base twice": {
			more: map[string]string{
				"kustomization.yaml":   "resources: [a, b]\n",
				"p/kustomization.yaml": listed,
				"a/kustomization.yaml": overlay,
				"b/kustomization.yaml": overlay + "namePrefix: b-\n",
			},
			args: ".",
			why:  "several policies come from one document",
		},
		"an ApplicationSet selects clusters": {
			more: map[string]string{"apps/p.yaml": setForAllClusters},
			args: "p",
			why:  "several places deploy the file (Application shop in apps/p.yaml, the other clusters of ApplicationSet shop)",
		},
		"the kustomization around the folder deploys the workload": {
			more: map[string]string{"kustomization.yaml": "resources: [p/db.yaml, p/importer.yaml, pods.yaml]\n", "pods.yaml": podNamed("importer")},
			args: "p",
			why:  "kustomization.yaml still deploys such a workload",
		},
	} {
		t.Run(name, func(t *testing.T) {
			files := map[string]string{
				"p/db.yaml":       placedIn("shop", ingressPolicy("db", "db", "web", "importer")),
				"p/importer.yaml": placedIn("shop", ingressPolicy("importer", "importer", "web")),
			}
			maps.Copy(files, c.more)
			top := repositoryOf(t, files)

			code, _, errOut := unusedIn(t, top, c.args+" --remove")
			require.Equal(t, exitOK, code, errOut)
			require.Contains(t, errOut, "the rules for shop/app=importer stay in p/db.yaml, p/importer.yaml: "+c.why)
			require.Equal(t, files, filesIn(t, top))
		})
	}
}

func TestAChartKeepsThePoliciesThatItsOtherValuesMayNeed(t *testing.T) {
	files := map[string]string{
		"c/Chart.yaml":              chartOfDatabase,
		"c/values-staging.yaml":     "importer: true\n",
		"c/templates/pods.yaml":     "{{ if .Values.importer }}\n" + podNamed("importer") + "{{ end }}\n",
		"c/templates/importer.yaml": ingressPolicy("importer", "importer", "web"),
	}
	top := repositoryOf(t, files)

	code, _, errOut := unusedIn(t, top, "c -n shop --remove")
	require.Equal(t, exitOK, code, errOut)
	require.Contains(t, errOut, "several places deploy the file (c, c/values-staging.yaml)")
	require.Equal(t, files, filesIn(t, top))
}

func TestATemplateWithoutANamespaceIsNamed(t *testing.T) {
	top := repositoryOf(t, map[string]string{
		"c/Chart.yaml":        chartOfDatabase,
		"c/templates/db.yaml": placedIn("{{ .Release.Namespace }}", ingressPolicy("db", "db", "web")),
	})

	code, _, errOut := unusedIn(t, top, "c --remove")
	require.Equal(t, exitOK, code, errOut)
	require.Contains(t, errOut, "all rules stay in c/templates/db.yaml: nothing names the namespace; give it with -n")
}

func TestAWorkloadWithoutANamespaceKeepsItsPolicy(t *testing.T) {
	files := map[string]string{"p/new.yaml": placedIn("shop", ingressPolicy("new", "new", "web")) + podWithoutNamespace("new")}
	top := repositoryOf(t, files)

	code, _, errOut := unusedIn(t, top, "p --remove")
	require.Equal(t, exitOK, code, errOut)
	require.Equal(t, files, filesIn(t, top))
}

func TestAnEmptiedKustomizationStaysValid(t *testing.T) {
	top := repositoryOf(t, map[string]string{
		"p/kustomization.yaml":      "resources:\n  - shop\n  - blog\n",
		"p/shop/kustomization.yaml": "resources:\n  - db.yaml\n",
		"p/shop/db.yaml":            placedIn("shop", ingressPolicy("db", "db", "web")),
		"p/blog/kustomization.yaml": "kind: Kustomization\nresources: # policies\n  - db.yaml\n",
		"p/blog/db.yaml":            placedIn("blog", ingressPolicy("db", "db", "web")),
	})

	code, _, errOut := unusedIn(t, top, "p --remove")
	require.Equal(t, exitOK, code, errOut)
	require.NoFileExists(t, filepath.Join(top, "p/blog/db.yaml"))
	require.Equal(t, "kind: Kustomization\nresources: [] # policies\n", filesIn(t, top)["p/blog/kustomization.yaml"])

	code, _, errOut = runWeir(t, "policy", "validate", "p")
	require.Equal(t, exitOK, code, errOut)
}

func TestADeletedFileLeavesTheKustomizationAroundItsFolder(t *testing.T) {
	top := repositoryOf(t, map[string]string{
		"kustomization.yaml": "resources:\n- p/db.yaml\n- p/old.yaml\n",
		"p/db.yaml":          placedIn("shop", ingressPolicy("db", "db", "web")),
		"p/old.yaml":         placedIn("shop", ingressPolicy("old", "old", "web")),
	})

	code, out, errOut := unusedIn(t, top, "p --remove")
	require.Equal(t, exitOK, code, errOut)
	require.Contains(t, out, "changed kustomization.yaml\ndeleted p/old.yaml\n")
	require.Equal(t, "resources:\n- p/db.yaml\n", filesIn(t, top)["kustomization.yaml"])
}

func TestReplaceTakesNoRuleFromABaseOfSeveralOverlays(t *testing.T) {
	const overlay = "resources: [../base]\n"
	t.Chdir(repositoryOf(t, map[string]string{"base/kustomization.yaml": "resources: []\n", "prod/kustomization.yaml": overlay}))
	suggest := func(port uint16, flags ...string) (int, string) {
		record := savedRecord(t, recordOf(verdictsOf(shopWeb, shopDB, port)))
		code, _, errOut := runWeir(t, append([]string{"policy", "suggest", record, "--output-dir", "base"}, flags...)...)
		return code, errOut
	}

	for _, port := range []uint16{80, 81} {
		code, errOut := suggest(port, "--replace")
		require.Equal(t, exitOK, code, errOut)
	}

	write(t, "staging/kustomization.yaml", overlay)
	before := filesIn(t, ".")
	code, errOut := suggest(82, "--replace")
	require.Equal(t, exitFailed, code)
	require.Contains(t, errOut, "would lose rules: several places deploy the file (prod, staging)")
	require.Equal(t, before, filesIn(t, "."))

	code, errOut = suggest(82)
	require.Equal(t, exitOK, code, errOut)
}
