package cmd

import (
	"fmt"
	"net/http"
	"path"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// clusterWithIdleWorker serves the namespace shop, in which db runs, and worker is scaled to zero.
func clusterWithIdleWorker(t *testing.T, forbidden string) (kubeconfig string) {
	answers := map[string]string{
		"apis":       `{"groups": [{"name": "apps", "versions": [{"groupVersion": "apps/v1", "version": "v1"}]}]}`,
		"v1":         `{"resources": [{"name": "deployments"}]}`,
		"namespaces": `{"items": [{"metadata": {"name": "shop"}}]}`,
		"pods":       `{"items": [{"metadata": {"name": "db-0", "namespace": "shop", "labels": {"app": "db"}}}]}`,
		"deployments": `{"items": [{"metadata": {"name": "worker", "namespace": "shop"}, "spec": {"replicas": 0,
			"selector": {"matchLabels": {"app": "worker"}}, "template": {"metadata": {"labels": {"app": "worker"}}}}}]}`,
	}
	return kubeconfigOf(t, func(w http.ResponseWriter, r *http.Request) {
		answer, known := answers[path.Base(r.URL.Path)]
		switch {
		case path.Base(r.URL.Path) == forbidden:
			w.WriteHeader(http.StatusForbidden)
		case !known || r.FormValue("labelSelector") != "":
			answer = "{}"
		}
		_, _ = fmt.Fprint(w, answer)
	})
}

// removeGoneFrom has a record in which only web calls db.
func removeGoneFrom(t *testing.T, dir, forbidden string) (code int, out, errOut string) {
	record := savedRecord(t, recordOf(verdictsOf(shopWeb, shopDB, 5432)))
	return runWeir(t, "policy", "unused", dir, "--replay", record, "--remove", "--kubeconfig", clusterWithIdleWorker(t, forbidden))
}

func policyText(kind, namespace, name, spec string) string {
	version := map[string]string{"NetworkPolicy": "networking.k8s.io/v1", "CiliumNetworkPolicy": "cilium.io/v2"}[kind]
	return fmt.Sprintf("apiVersion: %s\nkind: %s\nmetadata: {name: %s, namespace: %s}\nspec:\n%s", version, kind, name, namespace, spec)
}

// markedVersions returns a text with and without the parts between « and », and then without and with those between ‹ and ›.
func markedVersions(marked string) (before, after string) {
	drop := func(text, open, end string) string {
		for {
			head, rest, found := strings.Cut(text, open)
			if !found {
				return strings.NewReplacer("«", "", "»", "", "‹", "", "›", "").Replace(text)
			}
			_, tail, _ := strings.Cut(rest, end)
			text = head + tail
		}
	}
	return drop(marked, "‹", "›"), drop(marked, "«", "»")
}

func TestOnlyTheRulesOfGoneWorkloadsAreRemoved(t *testing.T) {
	const ofDB = "  podSelector: {matchLabels: {app: db}}\n"
	marked := map[string]string{
		"peers.yaml": policyText("NetworkPolicy", "shop", "peers", ofDB+`  ingress:
    - from:
        - podSelector: {matchLabels: {app: web}} # only recorded
«        - podSelector: {matchLabels: {app: legacy}}
»        - podSelector: {matchLabels: {app: worker}} # idle
«    # a preview
    - from: [{namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: pr-101}}}]
      ports: [{port: 5432}]
»    - from: [{podSelector: {matchLabels: {may-use-db: "yes"}}}, {namespaceSelector: {matchLabels: {purpose: preview}}}]
    - from: [{podSelector: {matchLabels: {app: web, app.kubernetes.io/version: "9"}}}, {podSelector: {matchLabels: {app: worker, role: leader}}}]
`),
		"last-plain.yaml": policyText("NetworkPolicy", "shop", "last", ofDB+`  egress: [«{to: [{podSelector: {matchLabels: {app: legacy}}}]}»]
‹  policyTypes:
    - Ingress
    - Egress
›`),
		"last-cilium.yaml": policyText("CiliumNetworkPolicy", "shop", "last", `  endpointSelector: {matchLabels: {app: web}}
  ingress:
«    - fromEndpoints: [{matchLabels: {app: legacy}}]
»‹    - {}
›  egress:
    - toEndpoints: [{matchLabels: {app: legacy, io.cilium.k8s.policy.cluster: west}}]
  egressDeny:
    - toEndpoints: [{matchLabels: {app: legacy}}]
`),
		"several.yaml": "# Copyright\n\n«# the old one\n" + policyText("NetworkPolicy", "shop", "legacy", "  podSelector: {matchLabels: {app: legacy}}\n  ingress: [{}]\n") +
			"»---\n" + policyText("NetworkPolicy", "shop", "quarantine", "  podSelector: {matchLabels: {app: suspect}}\n"),
		"pr-101/deny.yaml":   "«" + policyText("NetworkPolicy", "pr-101", "deny", "  podSelector: {}\n") + "»",
		"kustomization.yaml": "resources:\n- peers.yaml\n«- pr-101/deny.yaml\n»- last-plain.yaml\n- last-cilium.yaml\n- several.yaml\n",
	}
	before, after := map[string]string{}, map[string]string{}
	for name, text := range marked {
		before[name], after[name] = markedVersions(text)
	}
	delete(after, "pr-101/deny.yaml")
	dir := repositoryOf(t, before)

	code, _, errOut := removeGoneFrom(t, dir, "deployments")
	require.Equal(t, exitFailed, code)
	require.Contains(t, errOut, "could look gone")
	require.Equal(t, before, filesIn(t, dir))

	code, out, errOut := removeGoneFrom(t, dir, "")
	require.Equal(t, exitOK, code, errOut)
	require.Equal(t, after, filesIn(t, dir))
	require.Contains(t, out, "gone: pr-101/*\ngone: shop/app=legacy\n")
	require.Contains(t, out, "also run:\nkubectl delete networkpolicy legacy -n shop")
	require.NotContains(t, out, "-n pr-101", "its policies went with the namespace")

	_, out, _ = removeGoneFrom(t, dir, "")
	require.Contains(t, out, "nothing was removed")
}

func TestADeletedNamespaceLosesItsRightsAlthoughTheRecordHasItsCalls(t *testing.T) {
	before, after := markedVersions(policyText("NetworkPolicy", "shop", "db", `  podSelector: {matchLabels: {app: db}}
  ingress:
    - from: [{podSelector: {}}]
«    - from: [{namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: legacy}}}]
»`))
	dir := repositoryOf(t, map[string]string{"db.yaml": before})
	record := savedRecord(t, recordOf(verdictsOf(sceneApp("legacy/exporter"), shopDB, 5432)))

	code, out, errOut := runWeir(t, "policy", "unused", dir, "--replay", record, "--remove", "--kubeconfig", clusterWithIdleWorker(t, ""))
	require.Equal(t, exitOK, code, errOut)
	require.Contains(t, out, "gone: legacy/*")
	require.Equal(t, map[string]string{"db.yaml": after}, filesIn(t, dir))
}

func TestAGoneRuleInATemplateIsNamedAndStays(t *testing.T) {
	files := map[string]string{
		"Chart.yaml":        chartOfDatabase,
		"templates/db.yaml": strings.Replace(databaseForAPI, "app: api", `app: {{ "legacy" }}`, 1),
	}
	dir := repositoryOf(t, files)

	code, _, errOut := removeGoneFrom(t, dir, "")
	require.Equal(t, exitOK, code, errOut)
	require.Regexp(t, `NetworkPolicy shop/db \(\S*db.yaml.* cannot be edited`, errOut)
	require.Equal(t, files, filesIn(t, dir))
}

func TestRemovalNeedsTheCluster(t *testing.T) {
	dir := repositoryOf(t, map[string]string{"db.yaml": databaseForAPI})
	code, _, errOut := runWeir(t, "policy", "unused", dir, "--replay", filepath.Join(dir, "record"), "--remove")
	require.Equal(t, exitFailed, code)
	require.Contains(t, errOut, "give --live")
}
