package repo

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func generatorWith(spec string) string {
	const sources = "sources: [{alias: git, kind: GitRepository, name: flux-system}, {alias: far, kind: HelmChart, name: far}]"
	return manifest("source.extensions.fluxcd.io/v1beta1", "ArtifactGenerator", "g", "spec: {"+sources+", "+spec+"}")
}

func TestAnArtifactIsReadWhereItsFilesLie(t *testing.T) {
	const ref = "{kind: ExternalArtifact, name: prod}"
	copying := func(steps string) string { return generatorWith("artifacts: [{name: prod, copy: [" + steps + "]}]") }
	sync := flux("a", "path: ./prod, sourceRef: "+ref)
	release := helmReleaseWith("chartRef: " + ref)
	const chartAndValues = "{from: '@git/chart/', to: '@artifact/'}, {from: '@git/env/shop.yaml', to: '@artifact/chart/values.yaml'"

	for name, c := range map[string]struct{ deployers, want, gap string }{
		"an overlay and its base": {
			deployers: sync + copying("{from: '@git/apps/base/**', to: '@artifact/base/'}, {from: '@git/apps/prod', to: '@artifact/'}"),
			want:      "prod-base from apps",
		},
		"a pattern of paths": {
			deployers: sync + generatorWith("pathPattern: '@git/apps/{env}', artifacts: [{name: '{env}', copy: [{from: '@git/apps/**', to: '@artifact/'}]}]"),
			want:      "prod-base from apps",
		},
		"an excluded file": {
			deployers: sync + copying("{from: '@git/plain/**', to: '@artifact/prod/', exclude: ['p.*']}"),
			want:      "q from plain",
		},
		"a base from elsewhere": {
			deployers: sync + copying("{from: '@git/apps/**', to: '@artifact/'}, {from: '@git/plain/p.yaml', to: '@artifact/base/'}"),
			want:      "prod-base from apps",
			gap:       "moves plain/p.yaml to base/p.yaml",
		},
		"merged values":   {deployers: release + copying(chartAndValues+", strategy: Merge}"), want: "env-two from chart"},
		"replaced values": {deployers: release + copying(chartAndValues+"}"), want: "env-none from chart"},
		"a remote source": {deployers: release + copying("{from: '@far/chart/', to: '@artifact/'}"), gap: "HelmRelease r"},
		"no generator":    {deployers: sync, gap: "Kustomization a"},
		"a path outside":  {deployers: sync + copying("{from: '@git/../**', to: '@artifact/'}"), gap: "matches no file"},
	} {
		t.Run(name, func(t *testing.T) {
			policies, gaps := deployedBy(t, c.deployers)
			require.Equal(t, c.gap == "", gaps == "", gaps)
			require.Contains(t, gaps, c.gap)
			require.Equal(t, c.want, policies)
		})
	}
}
