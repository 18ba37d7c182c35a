package repo

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

const ownSource = "sourceRef: {kind: GitRepository, name: flux-system}"

func helmReleaseWith(spec string) string {
	return manifest("helm.toolkit.fluxcd.io/v2", "HelmRelease", "r", "spec: {"+spec+"}")
}

// deployedBy returns the files and names of the policies that some deployers take from one repository.
func deployedBy(t *testing.T, deployers string) (policies, gaps string) {
	create(t, files{
		"cluster/all.yaml": deployers,

		"apps/base/kustomization.yaml": "resources: [p.yaml]",
		"apps/base/p.yaml":             policy("base"),
		"apps/prod/kustomization.yaml": "{resources: [../base], namePrefix: prod-}",
		"plain/p.yaml":                 policy("base"),
		"plain/q.yaml":                 policy("q"),

		"chart/Chart.yaml":       chartYAML,
		"chart/values.yaml":      "{a: one, b: two}",
		"chart/templates/p.yaml": policy(`{{ .Values.a | mustToYaml | replace "," "." }}-{{ .Values.b | default "none" }}`),
		"env/shop.yaml":          "a: env",

		"both/Chart.yaml":         chartYAML,
		"both/kustomization.yaml": "resources: [../apps/base]",
		"both/crds/p.yaml":        policy("early"),
	})

	found, gaps := outcome(t, Options{Roots: []string{"cluster"}})
	for i, text := range found {
		place, _, _ := strings.Cut(strings.TrimPrefix(text, "default/"), "/")
		found[i] = strings.Replace(place, " ", " from ", 1)
	}
	return strings.Join(found, ", "), gaps
}

func TestTheFieldsOfDeployersAreFollowed(t *testing.T) {
	app := func(spec string) string { return argo("Application", "shop", spec) }
	const chart = "chart: chart, " + ownSource

	for name, c := range map[string]struct{ deployers, want string }{
		"a missing file of values": {
			helmReleaseWith("chart: {spec: {" + chart + ", ignoreMissingValuesFiles: true, valuesFiles: [env/shop.yaml, gone.yaml]}}"),
			"env-none from chart",
		},
		"a HelmChart": {
			helmReleaseWith("chartRef: {kind: HelmChart, name: c}") + manifest("source.toolkit.fluxcd.io/v1", "HelmChart", "c", "spec: {"+chart+"}"),
			"one-two from chart",
		},
		"a literal value": {
			helmReleaseWith("chart: {spec: {"+chart+"}}, valuesFrom: [{kind: ConfigMap, name: v, valuesKey: k, targetPath: a, literal: true}]") +
				manifest("v1", "ConfigMap", "v", "data: {k: 'p,q'}"),
			"p.q-two from chart",
		},
		"skipped crds":        {helmReleaseWith("install: {crds: Skip}, chart: {spec: {chart: both, " + ownSource + "}}"), ""},
		"a missing component": {flux("a", "path: apps/base, components: [../gone], ignoreMissingComponents: true"), "base from apps"},
		"the build environment": {
			app("source: {OWN, path: chart, helm: {valueFiles: [/env/$ARGOCD_APP_NAME.yaml], parameters: [{name: b, value: $ARGOCD_APP_NAME}]}}"),
			"env-shop from chart",
		},
		"a hydrator":                {app("sourceHydrator: {drySource: {OWN, path: chart}, syncSource: {path: out}}"), "one-two from chart"},
		"a later source":            {app("sources: [{OWN, path: plain}, {OWN, path: apps/base}]"), "q from plain, base from apps"},
		"options that choose Helm":  {app("source: {OWN, path: both, helm: {releaseName: a}}"), "early from both"},
		"options that choose files": {app("source: {OWN, path: apps/prod, directory: {recurse: true}}"), ""},
	} {
		t.Run(name, func(t *testing.T) {
			policies, gaps := deployedBy(t, c.deployers)
			require.Empty(t, gaps)
			require.Equal(t, c.want, policies)
		})
	}
}

func TestCommonMetadataReachesTheObjects(t *testing.T) {
	for _, deployer := range []string{
		flux("a", "path: chart/templates, commonMetadata: {annotations: {team: blue}}"),
		helmReleaseWith("commonMetadata: {labels: {team: blue}}, chart: {spec: {chart: chart, " + ownSource + "}}"),
		argo("Application", "blue", "source: {OWN, path: app, kustomize: {commonAnnotations: {team: $ARGOCD_APP_NAME}, commonAnnotationsEnvsubst: true}}"),
	} {
		create(t, files{
			"cluster/a.yaml":         deployer,
			"app/kustomization.yaml": "resources: [../chart/templates/p.yaml]",
			"chart/Chart.yaml":       chartYAML,
			"chart/templates/p.yaml": policy("p"),
		})
		r, err := readHere(Options{Roots: []string{"cluster"}})
		require.NoError(t, err)

		text, err := r.Documents[0].Text()
		require.NoError(t, err)
		require.Contains(t, string(text), "team: blue", deployer)
	}
}

func TestFieldsThatAreNotReadAreNamed(t *testing.T) {
	sparse := manifest("source.toolkit.fluxcd.io/v1", "GitRepository", "flux-system", "spec: {interval: 1m, sparseCheckout: [apps]}")

	for field, deployers := range map[string]string{
		"spec.sparseCheckout":            flux("a", "path: plain, "+ownSource) + sparse,
		"spec.sources[0].helm.novelty":   argo("Application", "a", "sources: [{OWN, path: chart, helm: {novelty: 1}}]"),
		"spec.generators[0].list.sorted": argo("ApplicationSet", "a", "generators: [{list: {elements: [], sorted: true}}]"),
	} {
		_, gaps := deployedBy(t, deployers)
		require.Contains(t, gaps, "is read without "+field+", so")
	}
}
