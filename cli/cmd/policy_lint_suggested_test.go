package cmd

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestSuggestedRulesForAFinishedJobAreOnlyNotes(t *testing.T) {
	const rule = "{from: [{podSelector: {matchLabels: {app: migrate}}}], ports: [{port: PORT}]}"
	policies := dbPolicy("ingress: ["+strings.Replace(rule, "PORT", "80", 1)+", "+strings.Replace(rule, "PORT", "81", 1)+"]") +
		"{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {name: job}, spec: {podSelector: {matchLabels: {app: migrate}}}}\n"
	suggested := strings.NewReplacer("name: db", "name: suggested-db", "name: job", "name: suggested-migrate").Replace(policies)

	inRepository(t, "all.yaml", webAndDB+suggested)
	out := policySays(t, "lint all.yaml", exitOK, "WL202 no-subject (note)", "WL203 no-peer (note)", "weir policy unused")
	assert.Equal(t, 1, strings.Count(out, "WL203"), out)

	hasFlag := strings.Replace(appNamed("api"), "app: api", `cached: "true"`, 1)
	inRepository(t, "all.yaml", webAndDB+hasFlag+strings.ReplaceAll(suggested, "app: migrate", `solver: "true"`))
	policySays(t, "lint all.yaml", exitOK, "WL202 no-subject (note)")

	for name, objects := range map[string]string{
		"the user has written them":    policies,
		"the workload has a new label": strings.Replace(appNamed("migrate"), "app: migrate", "app: schema", 1) + suggested,
		"the label has a new key":      strings.Replace(appNamed("schema"), "app: schema", "name: migrate", 1) + suggested,
	} {
		t.Run(name, func(t *testing.T) {
			inRepository(t, "all.yaml", webAndDB+objects)
			policySays(t, "lint all.yaml", exitNo, "WL202 no-subject: ", "WL203 no-peer: ")
		})
	}
}
