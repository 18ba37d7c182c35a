package migration

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/policy/k8s"
)

func TestCalicosPoliciesAreNotEnforcedAfterTheMove(t *testing.T) {
	documents, err := k8s.Split([]byte(`{apiVersion: projectcalico.org/v3, kind: NetworkPolicy, metadata: {name: a, namespace: shop}}
---
{apiVersion: crd.projectcalico.org/v1, kind: GlobalNetworkPolicy, metadata: {name: b}}
---
{apiVersion: projectcalico.org/v3, kind: IPPool, metadata: {name: c}}`), "a.yaml")
	require.NoError(t, err)

	var subjects []string
	for _, f := range Check(Input{Documents: documents}).Findings {
		if f.Class == Unsupported {
			require.Contains(t, f.Text, "does not enforce Calico's policies")
			subjects = append(subjects, f.Subjects...)
		}
	}
	require.Equal(t, []string{"CalicoNetworkPolicy shop/a", "GlobalNetworkPolicy b"}, subjects)
}
