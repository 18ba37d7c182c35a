package chartalone

import (
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"helm.sh/helm/v4/pkg/chart/common"
	commonutil "helm.sh/helm/v4/pkg/chart/common/util"
	chart "helm.sh/helm/v4/pkg/chart/v2"
	"helm.sh/helm/v4/pkg/chart/v2/loader"
	"helm.sh/helm/v4/pkg/engine"
)

func eachProject(t *testing.T, test func(*testing.T, *chart.Chart)) {
	for _, name := range []string{"cert-manager", "ingress-nginx", "loki", "redis"} {
		t.Run(name, func(t *testing.T) {
			ch, err := loader.LoadDir("../../test/projects/testdata/" + name)
			require.NoError(t, err)
			test(t, ch)
		})
	}
}

// byHelm returns the policies that Helm's engine makes, by the names of their units.
func byHelm(ch *chart.Chart) (map[string][]Policy, error) {
	in := inputOf(ch, deployed)
	whole, err := withDependencies(in, false)
	if err != nil {
		return nil, err
	}
	top, err := commonutil.ToRenderValuesWithSchemaValidation(whole, nil, in.Release, in.Capabilities, true)
	if err != nil {
		return nil, err
	}
	texts, err := engine.Render(whole, top)
	if err != nil {
		return nil, err
	}

	all := map[string][]Policy{}
	for name, text := range texts {
		policies, _, err := policiesIn(text)
		if err != nil {
			return nil, err
		}
		if len(policies) > 0 {
			all[strings.TrimPrefix(name, ch.Name()+"/")] = policies
		}
	}
	return all, nil
}

func TestWithoutForcedBranchesThePoliciesAreThoseOfHelm(t *testing.T) {
	eachProject(t, func(t *testing.T, ch *chart.Chart) {
		want, err := byHelm(ch)
		require.NoError(t, err)
		require.NotEmpty(t, want)

		opened, err := NewParser().Open(inputOf(ch, deployed))
		require.NoError(t, err)
		got := map[string][]Policy{}
		for name, u := range opened.units {
			if policies := u.deployedResult().allPolicies(); len(policies) > 0 {
				got[name] = policies
			}
		}
		require.Equal(t, want, got)
	})
}

var lastWord = regexp.MustCompile(`(\w+)(\W*)$`)

// editsOf returns a chart for each line of its templates, with one word changed, and for each of its scalar values.
func editsOf(ch *chart.Chart) map[string]*chart.Chart {
	all := map[string]*chart.Chart{}
	for i, template := range ch.Templates {
		lines := strings.Split(string(template.Data), "\n")
		for n, line := range lines {
			text := slices.Concat(lines[:n], []string{lastWord.ReplaceAllString(line, "${1}1$2")}, lines[n+1:])
			edited := cloneChart(ch, false)
			edited.Templates = slices.Clone(ch.Templates)
			edited.Templates[i] = &common.File{Name: template.Name, Data: []byte(strings.Join(text, "\n"))}
			all[path.Join(template.Name, strings.Repeat("+", n), line)] = edited
		}
	}

	var visit func(keys []string, table map[string]any)
	visit = func(keys []string, table map[string]any) {
		for key, v := range table {
			if inner, ok := v.(map[string]any); ok {
				visit(append(slices.Clip(keys), key), inner)
				continue
			}

			edited := cloneChart(ch, false)
			target := edited.Values
			for _, k := range keys {
				target, _ = target[k].(map[string]any)
			}
			target[key] = "other"
			if on, ok := v.(bool); ok {
				target[key] = !on
			}
			all[path.Join(append(slices.Clip(keys), key)...)] = edited
		}
	}
	visit(nil, ch.Values)
	return all
}

func TestNoEditIsClearedThatChangesThePoliciesOfHelm(t *testing.T) {
	eachProject(t, func(t *testing.T, ch *chart.Chart) {
		parser := NewParser()
		old, err := parser.Open(inputOf(ch, notDeployed))
		require.NoError(t, err)
		was, err := byHelm(ch)
		require.NoError(t, err)

		cleared := 0
		edits := editsOf(ch)
		for _, name := range slices.Sorted(maps.Keys(edits)) {
			now, err := parser.Open(inputOf(edits[name], notDeployed))
			require.NoError(t, err)
			if findings := Judge([]Release{{old, now}}).Findings; len(findings) > 0 {
				continue
			}
			if is, err := byHelm(edits[name]); err == nil {
				require.Equal(t, was, is, name)
				cleared++
			}
		}
		require.Greater(t, cleared, 0)
		require.Less(t, cleared, len(edits))
	})
}
