package cmd

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestAPolicyThatMayBeAbsentHidesNoOpening(t *testing.T) {
	for annotations, code := range map[string]int{
		"helm.sh/hook: test": exitNo,
		"helm.sh/hook: pre-install, helm.sh/hook-delete-policy: hook-succeeded":               exitNo,
		"argocd.argoproj.io/hook: Skip":                                                       exitNo,
		"argocd.argoproj.io/hook: Sync, argocd.argoproj.io/hook-delete-policy: HookSucceeded": exitNo,
		"kustomize.toolkit.fluxcd.io/ssa: Ignore":                                             exitNo,
		"kustomize.toolkit.fluxcd.io/reconcile: disabled":                                     exitNo,

		"helm.sh/hook: 'pre-upgrade, pre-install'": exitOK,
		"argocd.argoproj.io/hook: PreSync":         exitOK,
		"kustomize.toolkit.fluxcd.io/ssa: Merge":   exitOK,
	} {
		t.Run(annotations, func(t *testing.T) {
			for _, policy := range []string{
				dbPolicy("ingress: []"),
				"{apiVersion: projectcalico.org/v3, kind: NetworkPolicy, metadata: {name: db}, spec: {selector: app == 'db'}}",
			} {
				deny := strings.Replace(policy, "{name: db}", "{name: deny, annotations: {"+annotations+"}}", 1)
				inChange(t, tree{"deny.yaml": deny, "app.yaml": webAndDB + dbPolicy(ingressFromWeb)}, tree{"app.yaml": webAndDB})
				policySays(t, gateOnOpens+" --new-only", code, "allow becomes deny")
				policySays(t, "diff base base", exitOK, "nothing differs")

				for _, command := range []string{"table", "lint", "validate"} {
					_, _, warnings := runWeir(t, "policy", command, "head")
					assert.Equal(t, code == exitNo, strings.Contains(warnings, "deny counts here, but"), "%s: %s", command, warnings)
				}
			}
		})
	}
}

func TestAPolicyThatArgoCDOrFluxNoLongerAppliesIsNotJudged(t *testing.T) {
	for _, c := range []struct{ field, key, value string }{
		{"annotations", "argocd.argoproj.io/hook", "Skip"},
		{"annotations", "kustomize.toolkit.fluxcd.io/ssa", "Ignore"},
		{"labels", "kustomize.toolkit.fluxcd.io/ssa", "Ignore"},
		{"labels", "kustomize.toolkit.fluxcd.io/reconcile", "disabled"},
	} {
		policy := dbPolicy(ingressFromWeb)
		annotated := strings.Replace(policy, "{name: db}", "{name: db, "+c.field+": {"+c.key+": "+c.value+"}}", 1)

		inChange(t, tree{"kustomization.yaml": "resources: [a.yaml]", "a.yaml": webAndDB + policy}, tree{"a.yaml": webAndDB + annotated})
		policySays(t, gateOnOpens, exitNo, "not judged: NetworkPolicy db changes its "+c.key+",", "deny becomes allow")
	}
}
