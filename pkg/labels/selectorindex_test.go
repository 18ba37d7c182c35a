package labels

import (
	"fmt"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"
)

func TestAnIndexFindsTheSameSelectorsAsTryingEach(t *testing.T) {
	word := rapid.SampledFrom([]string{"", "x", "y", "xy"})
	key := rapid.SampledFrom([]string{"a", "b", "c"})
	requirement := rapid.Custom(func(t *rapid.T) Requirement {
		return Requirement{
			Source:   rapid.SampledFrom([]string{SourceAny, SourceK8s, SourceNode}).Draw(t, "source"),
			Key:      key.Draw(t, "key"),
			Operator: Operator(rapid.IntRange(int(In), int(DoesNotEndWith)).Draw(t, "operator")),
			Values:   rapid.SliceOfN(word, 0, 3).Draw(t, "values"),
		}
	})
	selector := rapid.Map(rapid.SliceOfN(requirement, 0, 3), func(rs []Requirement) Selector { return NewSelector(rs...) })
	label := rapid.Custom(func(t *rapid.T) Label {
		return New(rapid.SampledFrom([]string{SourceK8s, SourceNode}).Draw(t, "source"), key.Draw(t, "key"), word.Draw(t, "value"))
	})

	rapid.Check(t, func(t *rapid.T) {
		selectors := rapid.SliceOfN(selector, 0, 30).Draw(t, "selectors")
		x := NewSelectorIndex(selectors)

		for _, ls := range rapid.SliceOfN(rapid.SliceOfN(label, 0, 5), 5, 10).Draw(t, "sets") {
			set := NewLabelArray(ls...)
			var want []int
			for i, s := range selectors {
				if s.Matches(set) {
					want = append(want, i)
				}
			}

			got := slices.DeleteFunc(x.Candidates(set), func(i int) bool { return !selectors[i].Matches(set) })
			require.True(t, slices.Equal(want, got), "%v matches the selectors %v, but the index finds %v", set, want, got)
		}
	})
}

func TestAnIndexHasFewCandidatesWhicheverLabelIsRare(t *testing.T) {
	for name, c := range map[string]struct{ namespaces, apps, candidates int }{
		"one namespace has all workloads":          {namespaces: 1, apps: 600, candidates: 1},
		"each namespace has the same applications": {namespaces: 200, apps: 3, candidates: 3},
	} {
		t.Run(name, func(t *testing.T) {
			var selectors []Selector
			for namespace := range c.namespaces {
				for app := range c.apps {
					selectors = append(selectors, NewSelector(
						Requirement{Key: KeyPodNamespace, Operator: In, Values: []string{fmt.Sprint(namespace)}},
						Requirement{Key: "app", Operator: In, Values: []string{fmt.Sprint(app)}},
					))
				}
			}

			pod := PodLabels(Pod{Namespace: "0", Labels: map[string]string{"app": "2"}})
			require.Len(t, NewSelectorIndex(selectors).Candidates(pod), c.candidates)
		})
	}
}
