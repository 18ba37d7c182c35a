package cmd

import (
	"fmt"
	"testing"
)

func TestAPolicyThatMovesToASuspendedKustomizationIsNotJudged(t *testing.T) {
	deployer := func(name, path string, suspend bool) string {
		return fmt.Sprintf(`{apiVersion: kustomize.toolkit.fluxcd.io/v1, kind: Kustomization, metadata: {name: %s, namespace: flux-system},
  spec: {path: %s, prune: true, suspend: %t, sourceRef: {kind: GitRepository, name: flux-system}}}
---
`, name, path, suspend)
	}
	base := tree{
		".weir.yaml":         "{fail-on-diff: opens}",
		"cluster/all.yaml":   deployer("team", "./team", false) + deployer("apps", "./apps", false),
		"team/policies.yaml": deployer("central", "./policies", false),
		"apps/pods.yaml":     webAndDB,
		"policies/db.yaml":   dbPolicy(ingressFromWeb),
	}
	renamed := deployer("shop", "./policies", false)

	for name, c := range map[string]struct {
		edited tree
		want   string
	}{
		"a new, suspended one":    {tree{"team/policies.yaml": deployer("shop", "./policies", true)}, "Kustomization shop"},
		"a new, running one":      {tree{"team/policies.yaml": renamed}, ""},
		"the same one, suspended": {tree{"team/policies.yaml": deployer("central", "./policies", true)}, ""},
		"below a suspended one": {
			tree{"team/policies.yaml": renamed, "cluster/all.yaml": deployer("team", "./team", true) + deployer("apps", "./apps", false)},
			"Kustomization team",
		},
	} {
		t.Run(name, func(t *testing.T) {
			inChange(t, base, c.edited)
			if c.want == "" {
				policySays(t, "ci base head", exitOK, "nothing differs")
			} else {
				policySays(t, "ci base head", exitNo, "NetworkPolicy db is left to the suspended "+c.want)
			}
		})
	}
}
