package testfile

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/offline/simulate"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/policy/types"
)

// shops returns namespaces in which only web may call api, and a test for each.
func shops(n int) (s simulate.Sketch, tests []*File) {
	s.Cluster = "default"
	for i := range n {
		namespace := fmt.Sprint("shop-", i)
		inNamespace := labels.Requirement{Source: labels.SourceK8s, Key: labels.KeyPodNamespace, Operator: labels.In, Values: []string{namespace}}

		one := shop()
		for _, p := range one.Pods[:2] {
			p.Namespace = namespace
			s.Pods = append(s.Pods, p)
		}
		api := one.Policies[0]
		api.Resource.Namespace = namespace
		api.Subject = api.Subject.With(inNamespace)
		api.Rules[0].Peers[0].Labels = new(api.Rules[0].Peers[0].Labels.With(inNamespace))
		s.Policies = append(s.Policies, api)

		tests = append(tests, &File{Name: namespace, Expectations: []Expectation{
			{From: namespace + "/web", To: namespace + "/api", Port: "http", Verdict: types.Allow},
			{From: "world", To: namespace + "/api", Port: "http", Verdict: types.Deny},
		}})
	}
	return s, tests
}

func TestTheWorkOfTestsFollowsTheirNumber(t *testing.T) {
	allocations := func(n int) float64 {
		s, tests := shops(n)
		return testing.AllocsPerRun(1, func() {
			outcomes, err := RunAll(tests, s, nil)
			require.NoError(t, err)
			passed, _ := outcomes[n-1].Suite.Count()
			require.Equal(t, 2, passed)
		})
	}
	require.Less(t, allocations(200), 11*allocations(20))
}

func TestOnlyAFailedExpectationSearchesForChanges(t *testing.T) {
	passed := run(t, "from: shop/web, to: shop/api, port: http, verdict: allow")
	require.Empty(t, passed.Result.Answers[0].Explanation.Ingress.Changes)
	failed := run(t, "from: shop/web, to: shop/api, port: http, verdict: deny")
	require.NotEmpty(t, failed.Result.Answers[0].Explanation.Ingress.Changes)
}

func TestATestDoesNotSeeWhatAnotherAdds(t *testing.T) {
	probe := func(app string) *File {
		return &File{
			Pods:         []simulate.SketchedPod{{Namespace: "shop", Name: "probe", Labels: map[string]string{"app": app}}},
			Expectations: []Expectation{{From: "shop/probe", To: "shop/api", Port: "http", Verdict: types.Allow}},
		}
	}
	without, twice := probe("web"), probe("web")
	without.Pods = nil
	twice.Pods[0].Name = "api"

	outcomes, err := RunAll([]*File{probe("web"), probe("other"), without, twice, probe("web")}, shop(), nil)
	require.NoError(t, err)
	require.Empty(t, outcomes[0].Suite.Cases[0].Problem)
	require.Contains(t, outcomes[1].Suite.Cases[0].Problem, "expected allow, got deny")
	require.Contains(t, outcomes[2].Suite.Cases[0].Problem, "there is no pod")
	require.ErrorContains(t, outcomes[3].Err, "two objects named shop/api")
	require.Empty(t, outcomes[4].Suite.Cases[0].Problem)
}
