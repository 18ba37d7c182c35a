package calico

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/labels"
)

var pods = []labels.Pod{
	{Namespace: "shop", ServiceAccount: "web", Labels: map[string]string{"app": "web-1", "in": ""}, NamespaceLabels: map[string]string{"team": "a"}},
	{Namespace: "shop", ServiceAccount: "default", Labels: map[string]string{"app": "db"}, NamespaceLabels: map[string]string{"team": "a"}},
	{Namespace: "ops", ServiceAccount: "default"},
}

// asCalicoSees returns a pod's labels by Calico's keys.
func asCalicoSees(p labels.Pod) map[string]string {
	all := map[string]string{
		keyOrchestrator: "k8s", keyNamespace: p.Namespace, keyAccount: p.ServiceAccount, accountPrefix + keyName: p.ServiceAccount,
		namespacePrefix + keyName: p.Namespace, namespacePrefix + labels.NamespaceName: p.Namespace,
	}
	for key, value := range p.Labels {
		all[key] = value
	}
	for key, value := range p.NamespaceLabels {
		all[namespacePrefix+key] = value
	}
	return all
}

// selected returns the positions of the pods that a selector matches, on which both ways of matching must agree.
func selected(t *testing.T, s Selector, terms []labels.Selector) (found []int) {
	for i, p := range pods {
		matches := slices.ContainsFunc(terms, func(term labels.Selector) bool { return term.Matches(labels.PodLabels(p)) })
		require.Equal(t, s.Matches(asCalicoSees(p)), matches, "pod %d by %v", i, terms)
		if matches {
			found = append(found, i)
		}
	}
	return found
}

var examples = []struct {
	text string
	of   Subject
	pods []int
}{
	{"", OfEndpoints, []int{0, 1, 2}},
	{"all( )\n", OfEndpoints, []int{0, 1, 2}},
	{"!all()", OfEndpoints, nil},
	{`app=="db"`, OfEndpoints, []int{1}},
	{"app != 'db'", OfEndpoints, []int{0, 2}},
	{"!!has( app )", OfEndpoints, []int{0, 1}},
	{"in in {'', 'x',}", OfEndpoints, []int{0}},
	{"app in {}", OfEndpoints, nil},
	{"app not in {'x', 'db'}", OfEndpoints, []int{0, 2}},
	{"app contains 'b'", OfEndpoints, []int{0, 1}},
	{"app starts with 'web'", OfEndpoints, []int{0}},
	{"!app ends with 'b'", OfEndpoints, []int{0, 2}},
	{"!has(app) || has(in) && app == 'db'", OfEndpoints, []int{2}},
	{"!((!has(app) || has(in)) && app != 'db')", OfEndpoints, []int{1}},
	{"projectcalico.org/namespace == 'ops'", OfEndpoints, []int{2}},
	{"projectcalico.org/orchestrator == 'k8s' && projectcalico.org/serviceaccount == 'web'", OfEndpoints, []int{0}},
	{"!has(projectcalico.org/namespace)", OfEndpoints, nil},
	{"team == 'a'", OfNamespaces, []int{0, 1}},
	{"kubernetes.io/metadata.name == 'ops' || projectcalico.org/name == 'x'", OfNamespaces, []int{2}},
	{"global()", OfNamespaces, nil},
	{"projectcalico.org/name != 'web'", OfAccounts, []int{1, 2}},
}

func TestASelectorMatchesThePodsThatItDescribes(t *testing.T) {
	for _, c := range examples {
		s, err := Parse(c.text, c.of)
		require.NoError(t, err, c.text)
		terms, err := s.Terms()
		require.NoError(t, err, c.text)
		require.Equal(t, c.pods, selected(t, s, terms), c.text)
	}
}

func nested(depth int) string {
	return strings.Repeat("(", depth) + "all()" + strings.Repeat(")", depth)
}

func TestAWrongSelectorIsRefusedWithItsPosition(t *testing.T) {
	for text, want := range map[string]string{
		"app = 'a'":                      `has "= 'a'" at position 5; write ==`,
		"app == a":                       "position 8; write a value in quotes",
		"app == 'a":                      "has the end at position 10; write '",
		"has(a) and has(b)":              "position 8; write && or ||",
		"has(a) &&":                      "write the key of a label",
		"(has(a)":                        "write )",
		"a in {'x' 'y'}":                 "write }",
		"global()":                       "only a namespaceSelector",
		nested(MaxDepth + 1):             "more than 32 levels",
		strings.Repeat("!", MaxLength+1): "at most 16384",
	} {
		_, err := Parse(text, OfEndpoints)
		require.ErrorContains(t, err, want, text)
	}

	_, err := Parse(nested(MaxDepth), OfEndpoints)
	require.NoError(t, err)
}

func TestASelectorHasAtMost256Alternatives(t *testing.T) {
	factors := func(n int) Selector {
		var parts []string
		for i := range n {
			parts = append(parts, fmt.Sprintf("(has(a%d) || has(b%[1]d))", i))
		}
		s, err := Parse(strings.Join(parts, " && "), OfEndpoints)
		require.NoError(t, err)
		return s
	}

	terms, err := factors(8).Terms()
	require.NoError(t, err)
	require.Len(t, terms, MaxTerms)
	for _, n := range []int{9, 400} {
		_, err = factors(n).Terms()
		require.ErrorContains(t, err, "more than 256 alternatives")
	}

	long, err := Parse(strings.Repeat("has(x) && ", 1500)+"has(x)", OfEndpoints)
	require.NoError(t, err)
	_, err = And(factors(8), long).Terms()
	require.ErrorContains(t, err, "more than 128 conditions")
}

func FuzzParse(f *testing.F) {
	for _, c := range examples {
		f.Add(c.text, uint8(c.of))
	}
	f.Fuzz(func(t *testing.T, text string, of uint8) {
		s, err := Parse(text, Subject(of%3))
		if err != nil {
			return
		}

		// Weir's own keys are no labels that Calico sees.
		if terms, err := s.Terms(); err == nil && !strings.Contains(text, "io.") {
			require.LessOrEqual(t, len(terms), MaxTerms)
			selected(t, s, terms)
		}
	})
}
