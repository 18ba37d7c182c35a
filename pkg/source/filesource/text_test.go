package filesource

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestPolicyTextIsTheVersionInForceAndNoOtherObject(t *testing.T) {
	s, _, _, dir := newSource(t)
	put(t, dir, "a.yaml", podA+"---\n# why\n"+denyAll+"---\napiVersion: v1\nkind: Secret\nmetadata: {name: password}\n")
	put(t, dir, "b.yaml", `{"apiVersion":"v1","kind":"List","items":[{"apiVersion":"v1","kind":"Secret","metadata":{"name":"password"}},`+
		`{"apiVersion":"networking.k8s.io/v1","kind":"NetworkPolicy","metadata":{"name":"listed"},"spec":{"podSelector":{}}}]}`)
	scan(t, s)
	put(t, dir, "a.yaml", "broken: [")
	later(t, s)
	text, line := s.PolicyText("NetworkPolicy/x/deny")
	require.Equal(t, denyAll, text)
	require.Equal(t, 11, line)
	text, line = s.PolicyText("NetworkPolicy/default/listed")
	require.Contains(t, text, "listed")
	require.NotContains(t, text, "password")
	require.Zero(t, line)
	_, _, _, err := s.Put([]byte(policyOf("put")), "/etc/passwd")
	require.NoError(t, err)
	text, _ = s.PolicyText("NetworkPolicy/x/put")
	require.Contains(t, text, "name: put")
	text, _ = s.PolicyText("NetworkPolicy/x/none")
	require.Empty(t, text)
}

func TestPolicyTextOfKubernetesIsYAML(t *testing.T) {
	s, _, _ := startMirrored(t, &fakeMirror{policies: policyJSON(`{"podSelector":{}}`)}, t.TempDir())
	text, line := s.PolicyText("NetworkPolicy/x/deny")
	require.Contains(t, text, "\nkind: NetworkPolicy\n")
	require.Zero(t, line)
}
