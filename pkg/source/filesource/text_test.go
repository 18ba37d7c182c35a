package filesource

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func policyText(s *Source, id string) (text string, line int) {
	s.EachPolicyText([]string{id}, func(_, found string, at int) { text, line = found, at })
	return text, line
}

func TestTheTextsOfAllPoliciesOfAFileCostOneReading(t *testing.T) {
	allocations := func(policies int) float64 {
		var ids, documents []string
		for i := range policies {
			ids = append(ids, fmt.Sprint("NetworkPolicy/x/p", i))
			documents = append(documents, policyOf(fmt.Sprint("p", i)))
		}
		s, _, _, dir := newSource(t)
		put(t, dir, "all.yaml", strings.Join(documents, "---\n"))
		scan(t, s)

		var texts []string
		count := testing.AllocsPerRun(1, func() {
			texts = nil
			s.EachPolicyText(ids, func(_, text string, _ int) { texts = append(texts, text) })
		})
		require.Equal(t, documents, texts)
		return count
	}
	require.Less(t, allocations(100), 12*allocations(10))
}

func TestPolicyTextIsTheVersionInForceAndNoOtherObject(t *testing.T) {
	s, _, _, dir := newSource(t)
	put(t, dir, "a.yaml", podA+"---\n# why\n"+denyAll+"---\napiVersion: v1\nkind: Secret\nmetadata: {name: password}\n")
	put(t, dir, "b.yaml", `{"apiVersion":"v1","kind":"List","items":[{"apiVersion":"v1","kind":"Secret","metadata":{"name":"password"}},`+
		`{"apiVersion":"networking.k8s.io/v1","kind":"NetworkPolicy","metadata":{"name":"listed"},"spec":{"podSelector":{}}}]}`)
	scan(t, s)
	put(t, dir, "a.yaml", "broken: [")
	later(t, s)
	text, line := policyText(s, "NetworkPolicy/x/deny")
	require.Equal(t, denyAll, text)
	require.Equal(t, 11, line)
	text, line = policyText(s, "NetworkPolicy/default/listed")
	require.Contains(t, text, "listed")
	require.NotContains(t, text, "password")
	require.Zero(t, line)
	_, _, _, err := s.Put([]byte(policyOf("put")), "/etc/passwd")
	require.NoError(t, err)
	text, _ = policyText(s, "NetworkPolicy/x/put")
	require.Contains(t, text, "name: put")
	text, _ = policyText(s, "NetworkPolicy/x/none")
	require.Empty(t, text)
}

func TestPolicyTextOfKubernetesIsYAML(t *testing.T) {
	s, _, _ := startMirrored(t, &fakeMirror{policies: policyJSON(`{"podSelector":{}}`)}, t.TempDir())
	text, line := policyText(s, "NetworkPolicy/x/deny")
	require.Contains(t, text, "\nkind: NetworkPolicy\n")
	require.Zero(t, line)
}
