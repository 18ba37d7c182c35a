package cmd

import (
	"strings"
	"testing"
)

func fluxSyncWith(spec string) string {
	return "{apiVersion: kustomize.toolkit.fluxcd.io/v1, kind: Kustomization, metadata: {name: a}, spec: {" + spec + "}}"
}

func TestTheGateSeesValuesThatTurnAPolicyOff(t *testing.T) {
	release := fluxChartWith("")
	base := shopChart.with("a.yaml", release).with("chart/values.yaml", "guarded: true").
		with("chart/templates/policy.yaml", "{{ if .Values.guarded }}\n"+dbPolicy(ingressFromWeb)+"{{ end }}")

	for name, edited := range map[string]tree{
		"in a second document": {"chart/values.yaml": "guarded: true\n---\nguarded: false"},
		"in place of the defaults": {
			"a.yaml":          strings.Replace(release, "chart: chart", "chart: chart, valuesFiles: [chart/prod.yaml]", 1),
			"chart/prod.yaml": "image: v2",
		},
	} {
		t.Run(name, func(t *testing.T) {
			inChange(t, base, edited)
			policySays(t, gateOnOpens, exitNo, "no longer isolated")
		})
	}
}

func TestTheGateSeesAPatchOfAnArtifact(t *testing.T) {
	const (
		generator = "{apiVersion: source.extensions.fluxcd.io/v1beta1, kind: ArtifactGenerator, metadata: {name: g}, spec: {" +
			"sources: [{alias: git, kind: GitRepository, name: flux-system}], artifacts: [{name: a, copy: [{from: '@git/app/**', to: '@artifact/prod/'}]}]}}"
		source = "path: ./prod, sourceRef: {kind: ExternalArtifact, name: a}"
		patch  = `, patches: [{target: {kind: NetworkPolicy}, patch: '[{"op": "remove", "path": "/spec/ingress/0/from"}]'}]`
	)
	base := shopApp.with("prod/generator.yaml", generator).with("prod/a.yaml", fluxSyncWith(source))
	inChange(t, base, tree{"prod/a.yaml": fluxSyncWith(source + patch)})
	policySays(t, gateOnOpens, exitNo, "deny becomes allow")
}

func TestAnUnreadFieldOfADeployerFailsOnlyTheChangeThatTouchesIt(t *testing.T) {
	base := shopApp.with("cluster/a.yaml", fluxSyncWith("path: app, novelty: 1"))

	inChange(t, base, tree{"cluster/a.yaml": fluxSyncWith("path: app, novelty: 1, interval: 5m")})
	policySays(t, gateOnOpens, exitOK, "is read without spec.novelty")

	for _, spec := range []string{"path: app, novelty: 2", "path: app"} {
		inChange(t, base, tree{"cluster/a.yaml": fluxSyncWith(spec)})
		policySays(t, gateOnOpens, exitNo, "not judged", "changes spec.novelty")
	}
}
