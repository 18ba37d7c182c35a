package cmd

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestTheRecordOfANamespaceCoversOnlyThatNamespace(t *testing.T) {
	record := recordOf(verdictsOf(shopWeb, shopDB, 5432))
	record.Since = record.Begin()
	record.Namespace = "shop"
	file := savedRecord(t, record)

	folder := func(namespace, rules string) string {
		spec := "  podSelector: {matchLabels: {app: task}}\n  ingress: " + rules + "\n"
		return repositoryOf(t, map[string]string{"task.yaml": policyText("NetworkPolicy", namespace, "task", spec)})
	}
	for namespace, want := range map[string]int{"shop": exitOK, "etl": exitFailed} {
		code, out, errOut := runWeir(t, "policy", "diff", folder(namespace, "[{}]"), folder(namespace, "[]"), "--replay", file, "--require-coverage")
		require.Equal(t, want, code, errOut)
		require.Regexp(t, "(-n|namespace) shop", out+errOut)
	}

	code, _, errOut := runWeir(t, "policy", "unused", folder("etl", "[{}]"), "--replay", file, "--remove", "--kubeconfig", clusterWithIdleWorker(t, ""))
	require.Equal(t, exitFailed, code)
	require.Contains(t, errOut, "save a record without -n")
}

func TestTheRuleForDNSStaysWhileNoNameServerRuns(t *testing.T) {
	files := map[string]string{"dns.yaml": policyText("CiliumNetworkPolicy", "shop", "suggested-shared-rules", `  endpointSelector: {}
  egress:
    - toEndpoints: [{matchLabels: {io.kubernetes.pod.namespace: kube-system, k8s-app: kube-dns}}]
`)}
	dir := repositoryOf(t, files)

	code, _, errOut := removeGoneFrom(t, dir, "")
	require.Equal(t, exitOK, code, errOut)
	require.Equal(t, files, filesIn(t, dir))
}

func TestAReplayWarnsOfNewLabelsThatPoliciesSelectBy(t *testing.T) {
	file := savedRecord(t, recordOf(verdictsOf(shopWeb, shopDB, 5432)))
	policy := policyText("NetworkPolicy", "shop", "db", `  podSelector: {matchLabels: {app: db}}
  ingress: [{from: [{namespaceSelector: {matchLabels: {tier: front}}, podSelector: {matchLabels: {app: web}}}]}]
`)
	shop := policy + `---
{apiVersion: v1, kind: Namespace, metadata: {name: shop, labels: {tier: front}}}
---
{apiVersion: v1, kind: Pod, metadata: {name: web, namespace: shop, labels: {app: web, team: red}}, spec: {containers: [{name: c, image: i}]}}
---
{apiVersion: v1, kind: Pod, metadata: {name: db, namespace: shop, labels: {app: db, team: blue}}, spec: {containers: [{name: c, image: i}]}}
`

	for name, c := range map[string]struct{ old, now, want string }{
		"the label of a peer":       {"app: web, team", "app: site, team", "shop/web"},
		"the label of a subject":    {"app: db, team", "app: store, team", "shop/db"},
		"the label of a namespace":  {"shop, labels: {tier: front}", "shop, labels: {tier: back}", "shop/web"},
		"a label that nobody names": {"team: red", "team: green", ""},
	} {
		t.Run(name, func(t *testing.T) {
			require.Contains(t, shop, c.old)
			before := repositoryOf(t, map[string]string{"all.yaml": shop})
			after := repositoryOf(t, map[string]string{"all.yaml": strings.Replace(shop, c.old, c.now, 1)})

			code, out, errOut := runWeir(t, "policy", "diff", before, after, "--replay", file)
			require.Equal(t, exitOK, code, errOut)
			if c.want == "" {
				require.NotContains(t, out, "new labels")
			} else {
				require.Contains(t, out, "warning: policies select "+c.want+" differently by their new labels")
			}
		})
	}
}
