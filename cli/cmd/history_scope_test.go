package cmd

import (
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
