package cmd

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// liveWith returns the flag for a cluster with the shop and further objects.
func liveWith(t *testing.T, objects ...string) string {
	return " --kubeconfig " + kubeconfigOf(t, mockClusterOf(t, append(objects, shopObjects)...).ServeHTTP)
}

// tierRule returns a policy for the calls from the shop to the port 5432 of db.
func tierRule(tier, action string) string {
	return fmt.Sprintf(`{apiVersion: policy.networking.k8s.io/v1alpha2, kind: ClusterNetworkPolicy, metadata: {name: tier},
  spec: {tier: %s, priority: 1, subject: {pods: {namespaceSelector: {}, podSelector: {matchLabels: {app: db}}}},
    ingress: [{action: %s, from: [{namespaces: {}}], protocols: [{tcp: {destinationPort: {number: 5432}}}]}]}}`, tier, action)
}

func TestTheSecondEnginesVerdictIncludesTheTiersThatItReads(t *testing.T) {
	const (
		explain    = "explain shop/web shop/db 5432"
		ofCalico   = "which Calico enforces"
		everything = `{apiVersion: cilium.io/v2, kind: CiliumNetworkPolicy, metadata: {name: db, namespace: shop},
  spec: {endpointSelector: {matchLabels: {app: db}}, ingress: [{fromEntities: [all]}]}}`
	)
	calico := pluginWith("calico-node", "calico/node:v3.32.1")
	older := pluginWith("calico-node", "calico/node:v3.31.0")
	floor := tierRule("Baseline", "Deny")
	inRepository(t, "floor/a.yaml", floor)

	t.Run("an Admin rule accepts what a NetworkPolicy isolates", func(t *testing.T) {
		policySays(t, explain+liveWith(t, calico, dbIsClosed, tierRule("Admin", "Accept")), exitOK)
		policySays(t, explain+liveWith(t, older, dbIsClosed, tierRule("Admin", "Accept")), exitNo, "does not read this kind")
	})

	t.Run("only a CiliumNetworkPolicy overrides a Baseline deny", func(t *testing.T) {
		cluster := liveWith(t, calico, everything, floor)
		policySays(t, explain+cluster, exitNo, "ClusterNetworkPolicy tier", ofCalico)
		policySays(t, "explain shop/web shop/db 80"+cluster, exitOK)
		policySays(t, explain+liveWith(t, older, everything, floor), exitOK)

		policySays(t, "diff floor"+liveWith(t, calico, everything), exitNo, "newly denied", "5432", ofCalico)
		policySays(t, "diff floor"+liveWith(t, older, everything), exitOK)
	})

	t.Run("a deny rule of both engines names the second", func(t *testing.T) {
		out := policySays(t, explain+liveWith(t, calico, everything, tierRule("Admin", "Deny")), exitNo, ofCalico)
		require.NotContains(t, out, "does not read this kind")
		policySays(t, "diff floor"+liveWith(t, calico), exitNo, ofCalico)
		policySays(t, "lint"+liveWith(t, calico, floor), exitOK, "0 findings")
	})
}

func TestACallThatOnlyTheEnginesBaselineDeniesCountsAsBlocked(t *testing.T) {
	cluster := mockClusterWithWeir(t, pluginWith("calico-node", "calico/node:v3.32.1"), webMayCallDB, tierRule("Baseline", "Deny"))
	flag := " --kubeconfig " + kubeconfigOf(t, cluster.ServeHTTP)

	for line, want := range map[string]string{
		"flows history":     `ingress +denied`,
		"flows denied":      `blocked by Calico`,
		"check enforcement": `Calico blocks these calls.*ClusterNetworkPolicy tier`,
		"check cluster":     `each NetworkPolicy or ClusterNetworkPolicy that you apply is enforced at once`,
		"policy suggest --denied --for shop/deploy/web": `Calico still blocks shop/web -> shop/db 5432/TCP by the deny rule ClusterNetworkPolicy tier`,
	} {
		_, out, errOut := runWeir(t, strings.Fields(line+flag)...)
		assert.Regexp(t, want, out+errOut, line)
	}
}

func TestTheNetworkPoliciesOfAnyOtherGroupAreNamed(t *testing.T) {
	const explain = "explain shop/web shop/db 5432"
	for apiVersion, kind := range map[string]string{
		"crd.antrea.io/v1beta1":       "ClusterNetworkPolicy",
		"networking.k8s.aws/v1alpha1": "ApplicationNetworkPolicy",
		"networking.gke.io/v1alpha1":  "FQDNNetworkPolicy",
		"k8s.ovn.org/v1":              "EgressFirewall",
	} {
		object := func(name string) string {
			return fmt.Sprintf("{apiVersion: %s, kind: %s, metadata: {name: %q}}", apiVersion, kind, name)
		}
		policySays(t, explain+liveWith(t, object("guard")), exitOK, kind+" ("+apiVersion+"), which is not supported")
		require.NotContains(t, policySays(t, explain+liveWith(t, object("")), exitOK), kind, "a CRD alone causes no message")
	}
}

func TestAClusterNetworkPolicyOfEKSCanBeSkipped(t *testing.T) {
	inRepository(t, "a.yaml", dbPolicy(ingressFromWeb), "b.yaml", "{apiVersion: networking.k8s.aws/v1alpha1, kind: ClusterNetworkPolicy, metadata: {name: a}}")
	policySays(t, "validate .", exitNo, "ClusterNetworkPolicy (networking.k8s.aws/v1alpha1) is not supported")
	policySays(t, "validate . --skip-kind ClusterNetworkPolicy", exitOK)
}

func TestAnAnswerSaysThatTheSearchForTheEngineHasFailed(t *testing.T) {
	cluster := mockClusterOf(t, shopObjects, pluginWith("kube-router", "kube-router"), dbIsClosed, webMayCallDB)
	policySays(t, "explain shop/web shop/db 5432 --kubeconfig "+kubeconfigOf(t, cluster.ServeHTTP), exitNo, "which kube-router enforces")

	failing := kubeconfigOf(t, func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/version" {
			refuse(w, http.StatusInternalServerError, "no leader")
			return
		}
		cluster.ServeHTTP(w, r)
	})
	policySays(t, "explain shop/web shop/db 5432 --kubeconfig "+failing, exitOK, "not checked: whether another plugin", "no leader")
}
