package repo

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

type files = map[string]string

// create changes into a new repository. A text "-> TARGET" makes a link.
func create(t testing.TB, all files) {
	dir := filepath.Join(t.TempDir(), "repo")
	require.NoError(t, os.MkdirAll(filepath.Join(dir, ".git"), 0o700))
	t.Chdir(dir)
	for name, text := range all {
		require.NoError(t, os.MkdirAll(filepath.Dir(name), 0o700))
		if target, ok := strings.CutPrefix(text, "-> "); ok {
			require.NoError(t, os.Symlink(target, name))
		} else {
			require.NoError(t, os.WriteFile(name, []byte(text), 0o700))
		}
	}
}

func readHere(o Options) (*Result, error) {
	o.FileName, o.Namespace = filepath.ToSlash, "default"
	return Read(".", o)
}

// outcome returns the policies as "NAMESPACE/NAME FILE:LINE", and the texts of the gaps that fail a gate.
func outcome(t testing.TB, o Options) (policies []string, gaps string) {
	t.Helper()
	r, err := readHere(o)
	require.NoError(t, err)
	for _, d := range r.Documents {
		if d.IsPolicy() {
			p, err := d.Policy()
			require.NoError(t, err)
			policies = append(policies, fmt.Sprintf("%s/%s %s:%d", p.Namespace, p.Name, p.File, p.Line))
		}
	}
	for _, g := range r.Gaps {
		if g.Cause != Unused {
			gaps += g.Text + "\n"
		}
	}
	return policies, gaps
}

func requirePolicies(t *testing.T, o Options, wantGaps string, want ...string) {
	t.Helper()
	policies, gaps := outcome(t, o)
	require.Equal(t, wantGaps, gaps)
	require.ElementsMatch(t, want, policies)
}

func manifest(apiVersion, kind, name, rest string) string {
	return fmt.Sprintf("apiVersion: %s\nkind: %s\nmetadata: {name: '%s'}\n%s\n---\n", apiVersion, kind, name, rest)
}

func policy(name string) string {
	return manifest("networking.k8s.io/v1", "NetworkPolicy", name, "spec: {podSelector: {}}")
}

func flux(name, spec string) string {
	return manifest("kustomize.toolkit.fluxcd.io/v1", "Kustomization", name, "spec: {"+spec+"}")
}

func argo(kind, name, spec string) string {
	return manifest("argoproj.io/v1alpha1", kind, name, "spec: {"+strings.ReplaceAll(spec, "OWN", "repoURL: 'https://git.example/a/own'")+"}")
}

const chartYAML = "apiVersion: v2\nname: c\nversion: 1.0.0\n"

func TestOverlaysAreListedAndIndependentRootsJoined(t *testing.T) {
	create(t, files{"base/kustomization.yaml": "resources: [p.yaml]", "base/p.yaml": policy("a"), "other/p.yaml": policy("other"),
		"dev/kustomization.yaml": "resources: [../base]", "prod/kustomization.yaml": "resources: [../base, p.yaml]", "prod/p.yaml": policy("b")})
	_, err := readHere(Options{})
	require.Regexp(t, `:\n  --root prod +2 policies\n  --root dev +1 policy\n  --root other +1 policy$`, err)
	requirePolicies(t, Options{Roots: []string{"prod"}}, "", "default/a base/p.yaml:1", "default/b prod/p.yaml:1")
	requirePolicies(t, Options{Exclude: []string{"pro*"}}, "", "default/a base/p.yaml:1", "default/other other/p.yaml:1")
}

func TestFilesThatRepeatEachOtherAreAlternatives(t *testing.T) {
	create(t, files{"m/install.yaml": policy("a"), "m/install-ha.yaml": policy("a")})
	_, err := readHere(Options{})
	require.ErrorContains(t, err, "--root m/install-ha.yaml")
	requirePolicies(t, Options{Roots: []string{"m/install.yaml"}}, "", "default/a m/install.yaml:1")
}

func TestAMalformedFileIsAGapOfItsOwn(t *testing.T) {
	create(t, files{"kustomization.yaml": "resources: [a.yaml, b.yaml]", "a.yaml": "a: *gone", "b.yaml": policy("b")})
	policies, gaps := outcome(t, Options{})
	require.Len(t, policies, 1)
	require.Contains(t, gaps, "--exclude a.yaml")
}

func TestRulesKeepTheirLinesThroughRenamingAndPatches(t *testing.T) {
	create(t, files{"p.yaml": policy("a") + manifest("networking.k8s.io/v1", "NetworkPolicy", "ab", "spec:\n  podSelector: {}\n  ingress:\n    - ports: [{port: 1}]\n    - ports: [{port: 2}]"),
		"kustomization.yaml": `{namePrefix: x-, resources: [p.yaml], patches: [{target: {name: ab}, patch: '[{"op": "remove", "path": "/spec/ingress/0"}]'}]}`})
	r, err := readHere(Options{})
	require.NoError(t, err)
	p, err := r.Documents[1].Policy()
	require.NoError(t, err)
	require.Equal(t, 13, p.LineOf("spec.ingress[0].ports[0].port"))
}

func TestFluxIsFollowedWithItsVariablesAndValues(t *testing.T) {
	create(t, files{
		"clusters/one/all.yaml": flux("apps", "path: apps, targetNamespace: shop, postBuild: {substitute: {B: inline}, substituteFrom: [{kind: ConfigMap, name: v}, {kind: Secret, name: v}]}") +
			flux("foreign", "path: apps, sourceRef: {kind: GitRepository, name: foreign}") + flux("settings", "path: settings") +
			flux("self", `path: ./clusters/one, patches: [{target: {name: apps}, patch: '[{"op": "add", "path": "/spec/components", "value": ["../extra"]}]'}]`),
		"settings/all.yaml": manifest("v1", "ConfigMap", "v", "data: {A: map, B: map, values.yaml: 'a: from'}") + manifest("v1", "Secret", "v", "data: {C: c2VjcmV0}") +
			manifest("source.toolkit.fluxcd.io/v1", "GitRepository", "flux-system", "spec: {url: 'ssh://git@git.example/a/own.git'}") +
			manifest("source.toolkit.fluxcd.io/v1", "GitRepository", "foreign", "spec: {url: 'https://git.example/b/foreign'}"),
		"apps/deep/p.yaml": policy("${A}-${B}-${C}-${D:=default}-${E}"),
		"apps/release.yaml": manifest("helm.toolkit.fluxcd.io/v2", "HelmRelease", "r", `spec: {chart: {spec: {chart: chart, sourceRef: {kind: GitRepository, name: flux-system}}},
  values: {b: own}, valuesFrom: [{kind: ConfigMap, name: v}],
  postRenderers: [{kustomize: {patches: [{target: {kind: NetworkPolicy}, patch: '[{"op": "add", "path": "/metadata/namespace", "value": "patched"}]'}]}}]}`),
		"apps/set.yaml":            manifest("fluxcd.controlplane.io/v1", "ResourceSet", "s", fmt.Sprintf("spec: {inputs: [{id: i}], resourcesTemplate: %q}", policy("set-<< inputs.id >>"))),
		"extra/kustomization.yaml": "{kind: Component, resources: [p.yaml]}", "extra/p.yaml": policy("extra"),
		"chart/Chart.yaml": chartYAML, "chart/templates/p.yaml": policy("{{ .Release.Name }}-{{ .Values.a }}-{{ .Values.b }}"),
	})
	requirePolicies(t, Options{Vars: files{"E": "flag"}}, "Kustomization foreign\n", "shop/map-inline-secret-default-flag apps/deep/p.yaml:1",
		"shop/extra extra/p.yaml:1", "patched/r-from-own chart/templates/p.yaml:2", "default/set-i apps/set.yaml:1")
}

func TestArgoCDIsFollowedToEachKindOfSource(t *testing.T) {
	create(t, files{
		"argo/all.yaml": argo("Application", "chart", "destination: {namespace: c}, source: {OWN, path: chart, helm: {valueFiles: [prod.yaml], parameters: [{name: b, value: set}]}}") +
			argo("Application", "remote", "source: {repoURL: 'https://charts.example', chart: redis}") +
			argo("ApplicationSet", "dirs", `generators: [{git: {OWN, directories: [{path: apps/*}, {path: apps/off, exclude: true}]}}],
  template: {metadata: {name: '{{path.basename}}'}, spec: {destination: {namespace: '{{ path[1] }}'}, source: {OWN, path: '{{path}}', kustomize: {namePrefix: k-}}}}`) +
			argo("ApplicationSet", "edge", `goTemplate: true, generators: [{matrix: {generators: [{list: {elements: [{to: edge}]}}, {git: {OWN, files: [{path: '**/app.json'}]}}]}}],
  template: {metadata: {name: e}, spec: {destination: {name: '{{.to}}', namespace: '{{.team}}'}, source: {OWN, path: '{{.path.path}}'}}}`),
		"chart/Chart.yaml": chartYAML, "chart/prod.yaml": "{a: file, b: file}", "chart/templates/p.yaml": policy("{{ .Release.Name }}-{{ .Values.a }}-{{ .Values.b }}"),
		"apps/a/p.yaml": policy("p"), "apps/b/kustomization.yaml": "resources: [p.yaml]", "apps/b/p.yaml": policy("p"),
		"apps/off/p.yaml": policy("p"), "apps/off/app.json": `{"team": "blue"}`,
	})
	_, err := readHere(Options{})
	require.ErrorContains(t, err, "edge, in-cluster; choose one with --destination")
	requirePolicies(t, Options{Destination: inCluster}, "chart redis\n", "c/chart-file-set chart/templates/p.yaml:2", "a/p apps/a/p.yaml:1", "b/k-p apps/b/p.yaml:1")
	requirePolicies(t, Options{Destination: "edge"}, "chart redis\n", "blue/p apps/off/p.yaml:1")
}

func TestAChartTakesValuesAndLocalDependencies(t *testing.T) {
	create(t, files{
		"c/Chart.yaml":  chartYAML + "dependencies: [{name: lib, version: 1.x, repository: 'file://../lib'}, {name: far, version: ^2.0.0, repository: 'oci://a.example', condition: far.enabled}]",
		"c/values.yaml": "far: {enabled: false}", "mine.yaml": "lib: {a: file}",
		"lib/Chart.yaml": "{apiVersion: v2, name: lib, version: 1.2.0}", "lib/values.yaml": "a: own", "lib/templates/p.yaml": policy("{{ .Values.a }}"),
	})
	requirePolicies(t, Options{}, "", "default/own lib/templates/p.yaml:2")
	requirePolicies(t, Options{ValueFiles: []string{"mine.yaml"}, Set: []string{"far.enabled=true"}}, "chart far\n", "default/file lib/templates/p.yaml:2")

	create(t, files{"kustomization.yaml": "{namePrefix: k-, helmCharts: [{name: c, valuesInline: {a: inline}}]}", "charts/c/Chart.yaml": chartYAML,
		"charts/c/crds/p.yaml": policy("early"), "charts/c/templates/p.yaml": policy("{{ .Values.a }}")})
	requirePolicies(t, Options{}, "", "default/k-inline charts/c/templates/p.yaml:2", "default/k-early charts/c/crds/p.yaml:0")
}

func BenchmarkThousandFiles(b *testing.B) {
	for _, each := range []int{10, 1000} {
		b.Run(fmt.Sprint(each, " in a base"), func(b *testing.B) {
			all := files{"kustomization.yaml": "namespace: shop\nresources:\n"}
			for i := range 1000 {
				dir := fmt.Sprint("app", i/each)
				if i%each == 0 {
					all["kustomization.yaml"] += "- " + dir + "\n"
					all[dir+"/kustomization.yaml"] = "resources:\n"
				}
				all[dir+"/kustomization.yaml"] += fmt.Sprintf("- %d.yaml\n", i)
				all[fmt.Sprintf("%s/%d.yaml", dir, i)] = policy(fmt.Sprint("p", i))
			}
			create(b, all)
			for b.Loop() {
				policies, _ := outcome(b, Options{})
				require.Len(b, policies, 1000)
			}
		})
	}
}
