package cmd

import (
	"strings"
	"testing"
)

const (
	overlayWithSecret = "resources: [../app]\nsecretGenerator: [{name: s, envs: [secret.env], files: [key=key.env]}]\n"
	deletesPolicy     = "patches: [{patch: '{$patch: delete, apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {name: db}}'}]"
)

func TestAnOverlayIsBuiltWithoutTheSecretsThatGitIgnores(t *testing.T) {
	for _, file := range []string{"prod/kustomization.yaml", "dev/kustomization.yaml"} {
		inGatedChange(t, shopOverlays.with(".gitignore", "*.env").with(file, overlayWithSecret), tree{file: overlayWithSecret + deletesPolicy})
		policySays(t, gateOnOpens, exitNo, "is no longer isolated")
	}
}

func TestAnOverlayThatFailsOnBothSidesHidesNoChange(t *testing.T) {
	for _, file := range []string{"prod/kustomization.yaml", "dev/kustomization.yaml"} {
		base := shopOverlays.with("qa/kustomization.yaml", "resources: [../app]").with(file, overlayWithSecret)
		for _, base := range []tree{base, shopOverlays.with(file, overlayWithSecret)} {
			inGatedChange(t, base, tree{file: overlayWithSecret + deletesPolicy})
			policySays(t, gateOnOpens, exitFailed, file+": not read")

			write(t, "head/"+file, strings.Replace(overlayWithSecret, "../app", "../app/pods.yaml", 1))
			policySays(t, gateOnOpens, exitFailed, "changes which policies are deployed")

			write(t, "head/"+file, overlayWithSecret+"commonLabels: {app: web}")
			policySays(t, gateOnOpens, exitFailed, "commonLabels.app")

			write(t, "head/"+file, overlayWithSecret+"images: [{name: web, newTag: v2}]")
			policySays(t, gateOnOpens, exitOK, onlyUnread)
		}
	}
}

func TestAnotherEnvironmentIsComparedIfItsBaseOutsideTheFolderChanges(t *testing.T) {
	base := shopApp.
		with("deploy/.weir.yaml", "{root: [prod], new-only: true}").
		with("deploy/prod/pods.yaml", webAndDB).
		with("deploy/dev/kustomization.yaml", "resources: [../../app]")
	inChange(t, base, tree{"app/policy.yaml": openDB})
	policySays(t, "ci base/deploy head/deploy --fail-on-diff opens", exitNo, "-- dev\n", "deny becomes allow")
}
