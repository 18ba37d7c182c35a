package recording

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/offline/simulate"
	"github.com/weirnet/weir/offline/staged"
	"github.com/weirnet/weir/offline/suggest"
	"github.com/weirnet/weir/pkg/history"
	"github.com/weirnet/weir/pkg/policy/k8s"
)

func policiesForCalls(t *testing.T, calls ...string) simulate.Sketch {
	policies, err := k8s.TranslateAll(suggestion(t, nil, suggest.Options{}, calls...).Objects, k8s.Options{ClusterName: "default"})
	require.NoError(t, err)
	return simulate.Sketch{Cluster: "default", Policies: policies}
}

func TestDenialsThatNoAgentHasJudgedStayOpenUntilTheyHaveARule(t *testing.T) {
	record := recordWith(t)
	for _, r := range recordWith(t, "shop/web shop/db 80", "shop/web shop/db 81").Rows() {
		r.Outcome = history.Denied
		record.Add(*r)
	}

	reviewByPolicies(record, policiesForCalls(t, "shop/web shop/db 80"), nil)
	open := openDenialsOf(record, Query{}, "--live").Denials
	require.Len(t, open, 1)
	require.Equal(t, "81/TCP", open[0].Port)
	require.False(t, open[0].Unreviewed)
}

func TestADenyRuleAtTheOtherEndDismissesADenialThatNoAgentHasJudged(t *testing.T) {
	denial := *recordWith(t, "shop/web shop/db 81").Rows()[0]
	denial.Outcome = history.Denied
	denial.Ingress = false
	record := recordWith(t)
	record.Add(denial)

	objects, err := k8s.Decode([]byte(`{apiVersion: cilium.io/v2, kind: CiliumNetworkPolicy, metadata: {name: closed, namespace: shop},
  spec: {endpointSelector: {}, egress: [{}], ingressDeny: [{fromEntities: [all]}]}}`), "")
	require.NoError(t, err)
	policies, err := k8s.TranslateAll(objects, k8s.Options{ClusterName: "default"})
	require.NoError(t, err)

	reviewByPolicies(record, simulate.Sketch{Cluster: "default", Policies: policies}, nil)
	require.Equal(t, history.ReviewDenyRule, record.Rows()[0].Review)
}

func TestAListOfAddressesDoesNotClearTheUnlistedClientsOfACopy(t *testing.T) {
	const call = "198.51.100.7 shop/sftp 22"
	record := recordWith(t)
	record.Add(*recordWith(t, call).Rows()[0].WithUnlistedClients())
	list := policiesForCalls(t, call)

	effect := func(mode string, inForce simulate.Sketch) string {
		record.Nodes[0].Modes = map[string]string{"shop": mode}
		result, err := staged.Check{Record: record, InForce: inForce, Staged: list}.Run()
		require.NoError(t, err)
		require.Len(t, result.Disruptions, 1)
		return result.Disruptions[0].Effect
	}
	require.Equal(t, staged.Cut, effect("audit", list))
	require.Equal(t, staged.Cut, effect("enforce", simulate.Sketch{}))
	require.Equal(t, staged.Unjudged, effect("enforce", list), "nothing changes")
}
