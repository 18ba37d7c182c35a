package chartalone

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
)

// renderings counts what it takes to judge a new port in the helper of some components that are turned off.
func renderings(t *testing.T, components int) (ofTemplates, ofChart int) {
	var release Release
	for side, port := range []int{80, 81} {
		all := files{"templates/_port.tpl": fmt.Sprintf(`{{ define "port" }}%d{{ end }}`, port)}
		for i := range components {
			all["values.yaml"] += fmt.Sprintf("c%d: {enabled: false}\n", i)
			all[fmt.Sprintf("templates/c%d.yaml", i)] = fmt.Sprintf(`{{ if .Values.c%d.enabled }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: c%[1]d}
spec: {podSelector: {}, ingress: [{ports: [{port: {{ include "port" . }} }]}]}
{{ end }}`, i)
		}
		ch, err := all.load()
		require.NoError(t, err)

		in := inputOf(ch, deployed)
		in.Limit = func(string) func() { return func() { ofTemplates++ } }
		in.Render = func(map[string]any) (Objects, error) {
			ofChart++
			return Objects{Specs: []string{fmt.Sprintf(`[{"ingress":[{"ports":[{"port":%d}]}],"podSelector":{}},null]`, port)}}, nil
		}
		release[side], err = NewParser().Open(in)
		require.NoError(t, err)
	}

	judged := Judge([]Release{release})
	require.Empty(t, judged.Findings)
	require.Len(t, judged.Variants, 1)
	require.Len(t, judged.Variants[0].Values, components)
	return ofTemplates, ofChart
}

func TestRenderingsGrowOnlyInProportionToTheComponents(t *testing.T) {
	few, _ := renderings(t, 3)
	many, ofChart := renderings(t, 30)

	require.LessOrEqual(t, many, 12*few)
	require.Equal(t, 2, ofChart, "one for each side")
}
