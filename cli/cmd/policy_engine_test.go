package cmd

import (
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/api/v1/gen"
)

const (
	chartsPolicy = `apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: chart, namespace: shop}
spec:
  podSelector: {matchLabels: {role: primary}}
  ingress:
    - from: [{podSelector: {matchLabels: {app: api}}}]
`
	ciliumPolicyOfNamespace = `apiVersion: cilium.io/v2
kind: CiliumNetworkPolicy
metadata: {name: all, namespace: shop}
spec:
  endpointSelector: {}
  ingress:
    - fromEndpoints: [{matchLabels: {app: api}}]
`
)

// repairIn mends the denials of web in the folder p, and returns the output.
func repairIn(t *testing.T, events ...[]gen.Event) string {
	return policySays(t, "suggest --denied --for shop/web --into p "+savedRecord(t, recordOf(events...)), exitOK)
}

func textOf(t *testing.T, path string) string {
	text, err := os.ReadFile(path)
	require.NoError(t, err)
	return string(text)
}

func TestARepairBesideCiliumsKindsWritesNoNetworkPolicy(t *testing.T) {
	inRepository(t, "p/all.yaml", ciliumPolicyOfNamespace)
	repairIn(t, verdictsOf(shopAPI, shopDB, 5432), deniedAtServer(shopWeb, shopDB, 5432))

	require.Regexp(t, `(?s)kind: CiliumNetworkPolicy.*ingress: false.*app: web`, textOf(t, "p/shop/db.yaml"))
	require.NotContains(t, textOf(t, "p/shop/db.yaml"), "kind: NetworkPolicy")
}

func TestANewNetworkPolicySelectsOnlyPodsThatOneIsolatesAlready(t *testing.T) {
	replica := shopPod(9, "StatefulSet/db", "app=db", "role=replica")
	inRepository(t, "p/all.yaml", ciliumPolicyOfNamespace, "p/chart.yaml", chartsPolicy)
	repairIn(t, verdictsOf(shopAPI, replica, 5432), deniedAtServer(shopWeb, shopDB, 5432))

	text := textOf(t, "p/shop/db.yaml")
	require.Regexp(t, `(?s)kind: NetworkPolicy.*podSelector:\s+matchLabels:\s+app: db\s+role: primary\n`, text)
	require.Regexp(t, `(?s)kind: CiliumNetworkPolicy.*endpointSelector:\s+matchLabels:\s+app: db\n`, text, "the replica needs the rule too")
}

func TestARuleByNameNamesTheNetworkPolicyInItsWay(t *testing.T) {
	inRepository(t, "p/web.yaml", `{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {name: web, namespace: shop},
  spec: {podSelector: {matchLabels: {app: web}}, policyTypes: [Egress], egress: [{ports: [{port: 53}]}]}}`)
	call := verdictsOf(shopWeb, reservedPeer("192.0.2.7", "world-ipv4", "pay.example.test"), 443)
	call[0].Verdict = gen.VerdictDeny

	out := repairIn(t, verdictsOf(shopWeb, shopAPI, 53), call)
	require.Contains(t, out, "if your CNI plugin enforces NetworkPolicies, it blocks shop/web -> pay.example.test 443/TCP: the egress is isolated by NetworkPolicy shop/web")
}

func TestARuleForTheOtherEngineLiftsNoHTTPRule(t *testing.T) {
	const reading = `      toPorts: [{ports: [{port: "80", protocol: TCP}], rules: {http: [{method: GET}]}}]
`
	limited := strings.Replace(ciliumPolicyOfNamespace, "app: api", "app: web", 1) + reading
	inRepository(t, "p/all.yaml", limited, "p/chart.yaml", chartsPolicy)

	out := repairIn(t, deniedAtServer(shopWeb, shopDB, 80))
	require.Contains(t, out, "isolated by NetworkPolicy shop/chart")
	require.NoDirExists(t, "p/shop")
	require.Equal(t, chartsPolicy, textOf(t, "p/chart.yaml"))
}

func TestReplacingSuggestionsKeepsTheNetworkPolicyOfARepair(t *testing.T) {
	inRepository(t, "p/chart.yaml", strings.Replace(chartsPolicy, "{matchLabels: {role: primary}}", "{}", 1))
	policySays(t, "suggest --output-dir p "+savedRecord(t, recordOf(verdictsOf(shopAPI, shopDB, 5432))), exitOK)
	repairIn(t, deniedAtServer(shopWeb, shopDB, 5432))
	require.Contains(t, textOf(t, "p/shop/db.yaml"), "name: suggested-db-2")

	record := savedRecord(t, recordOf(verdictsOf(shopAPI, shopDB, 5432), verdictsOf(shopWeb, shopDB, 5432)))
	out := policySays(t, "suggest --replace --output-dir p "+record, exitOK, "NetworkPolicy shop/suggested-db-2 stays")
	require.NotContains(t, out, "superseded")
}

func TestALaterSuggestionOpensNoNetworkPolicyForACallThatNeverArrived(t *testing.T) {
	inRepository(t, "p/chart.yaml", chartsPolicy)
	policySays(t, "suggest --output-dir p "+savedRecord(t, recordOf(verdictsOf(shopAPI, shopDB, 5432))), exitOK)

	onlySent := verdictsOf(shopWeb, shopDB, 5432)[:1]
	policySays(t, "suggest --output-dir p "+savedRecord(t, recordOf(verdictsOf(shopAPI, shopDB, 5432), onlySent)), exitOK)
	require.NotContains(t, textOf(t, "p/shop/db.yaml"), "kind: NetworkPolicy")
	require.NoFileExists(t, "p/shop/db-2.yaml")
}
