package repo

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func createWithKyverno(t *testing.T, conditions, more string) {
	rule := "{name: r, " + conditions + `, generate: {apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, name: deny,
  namespace: '{{ request.object.metadata.name }}', data: {spec: {podSelector: {}}}}}`
	all := "{apiVersion: v1, kind: Namespace, metadata: {name: shop, labels: {tier: app}}}\n---\n{apiVersion: v1, kind: Pod, metadata: {name: p, namespace: implied}}\n---\n"
	for _, name := range []string{"team-a", "kube-system", "default"} {
		all += manifest("v1", "Namespace", name, "")
	}
	create(t, files{"all.yaml": more + all, "rule.yaml": manifest("kyverno.io/v1", "ClusterPolicy", "k", "spec: {rules: ["+rule+"]}")})
}

const allNamespaces = "match: {any: [{resources: {kinds: [Namespace]}}]}"

func TestKyvernoGivesMatchingNamespacesTheirPolicy(t *testing.T) {
	for conditions, namespaces := range map[string]string{
		allNamespaces: "implied shop team-a",
		allNamespaces + ", exclude: {any: [{resources: {names: [team-*]}}, {resources: {namespaces: [shop]}}]}": "implied",
		"match: {resources: {kinds: [v1/Namespace], selector: {matchLabels: {tier: app}}}}":                     "shop",
		"match: {all: [{resources: {kinds: [Namespace]}}, {resources: {names: ['team-?']}}]}":                   "team-a",
	} {
		createWithKyverno(t, conditions, "")
		var want []string
		for name := range strings.FieldsSeq(namespaces) {
			want = append(want, name+"/deny rule.yaml:4")
		}
		requirePolicies(t, Options{}, "", want...)
	}
}

func TestKyvernoLeavesAWrittenPolicyAlone(t *testing.T) {
	createWithKyverno(t, "match: {resources: {kinds: [Namespace], names: [shop]}}",
		"{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {name: deny, namespace: shop}, spec: {ingress: [{}]}}\n---\n")
	requirePolicies(t, Options{}, "", "shop/deny all.yaml:1")
}

func TestAKyvernoRuleThatNeedsTheClusterStaysUnread(t *testing.T) {
	for conditions, more := range map[string]string{
		"match: {resources: {kinds: [Deployment]}}":                                   "",
		"match: {resources: {kinds: [Namespace], names: ['{{ request.userInfo }}']}}": "",
		"match: {resources: {kinds: [Namespace], selector: {matchLabels: {a: '*'}}}}": "",
		allNamespaces + ", preconditions: {all: []}":                                  "",
		allNamespaces + ", exclude: {any: [{clusterRoles: [admin]}]}":                 "",
		allNamespaces: manifest("kyverno.io/v2", "PolicyException", "e", "spec: {exceptions: [{policyName: k}]}"),
	} {
		createWithKyverno(t, conditions, more)
		policies, gaps := outcome(t, Options{})
		require.Empty(t, policies, conditions)
		require.Contains(t, gaps, "--exclude rule.yaml", conditions)
	}
}
