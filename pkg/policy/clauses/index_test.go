package clauses

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/policy/types"
)

func TestTheIndexFindsEachCoveringClause(t *testing.T) {
	word := rapid.SampledFrom([]string{"x", "y", "z"})
	requirement := rapid.Custom(func(t *rapid.T) labels.Requirement {
		return labels.Requirement{
			Source:   rapid.SampledFrom([]string{labels.SourceK8s, labels.SourceAny}).Draw(t, "source"),
			Key:      rapid.SampledFrom([]string{"app", labels.KeyPodNamespace, labels.KeyNamespaceName}).Draw(t, "key"),
			Operator: rapid.SampledFrom([]labels.Operator{labels.In, labels.In, labels.NotIn, labels.Exists, labels.DoesNotExist}).Draw(t, "operator"),
			Values:   rapid.SliceOfN(word, 0, 2).Draw(t, "values"),
		}
	})
	policy := rapid.Map(rapid.SliceOfN(requirement, 1, 3), func(rs []labels.Requirement) *types.Policy {
		return &types.Policy{Subject: labels.NewSelector(rs...), IsolatesIngress: true}
	})
	pod := rapid.Custom(func(t *rapid.T) labels.LabelArray {
		return labels.PodLabels(labels.Pod{Namespace: word.Draw(t, "namespace"), Labels: map[string]string{"app": word.Draw(t, "app")}})
	})

	rapid.Check(t, func(t *rapid.T) {
		s := Set{Clauses: Of(rapid.SliceOfN(policy, 1, 4).Draw(t, "set")...), Pods: rapid.SliceOfN(pod, 0, 3).Draw(t, "pods")}
		others := Of(rapid.SliceOfN(policy, 20, 30).Draw(t, "others")...)

		want := slices.DeleteFunc(Without(others, s.Clauses), func(narrow Clause) bool {
			return slices.ContainsFunc(s.Clauses, func(wide Clause) bool { return s.covers(wide, narrow) })
		})
		require.Equal(t, want, s.Uncovered(others))
	})
}
