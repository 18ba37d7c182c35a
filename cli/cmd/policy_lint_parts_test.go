package cmd

import (
	"encoding/json"
	"regexp"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestASemicolonInTheInputDoesNotEndTheReasonOfAFinding(t *testing.T) {
	for name, c := range map[string]struct {
		files       tree
		reason, fix string // their ends
	}{
		"a chart that fails": {
			files:  tree{"Chart.yaml": chartFile, "templates/a.yaml": `{{ fail "one; two" }}`},
			reason: "one; two",
			fix:    "--kube-version and --api-versions; correct it",
		},
		"an ignored field of a Service": {
			files:  tree{"a.yaml": `{apiVersion: v1, kind: Service, metadata: {name: db}, spec: {ports: [{port: 80, protocol: "one; two"}]}}`},
			reason: `"one; two" is not known`,
			fix:    "give TCP, UDP or SCTP (Service db)",
		},
		"an Ingress that cannot be decoded": {
			files:  tree{"a.yaml": `{apiVersion: networking.k8s.io/v1, kind: Ingress, metadata: {name: www}, spec: {rules: "one; two"}}`},
			reason: `"one; two"`,
			fix:    "before each element (Ingress www)",
		},
	} {
		t.Run(name, func(t *testing.T) {
			inChange(t, c.files, nil)
			_, out, errOut := runWeir(t, "policy", "lint", "-o", "json", "head")

			var answer struct {
				Findings []struct{ Reason, Fix string }
			}
			require.NoError(t, json.Unmarshal([]byte(out), &answer), out+errOut)
			require.Len(t, answer.Findings, 1)
			require.Regexp(t, regexp.QuoteMeta(c.reason)+"$", answer.Findings[0].Reason)
			require.Regexp(t, regexp.QuoteMeta(c.fix)+"$", answer.Findings[0].Fix)
		})
	}
}
