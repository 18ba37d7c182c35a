//go:build linux

package repo

import (
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/offline/yamltext"
	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/test/kube/apiserver"
)

func requireSameAs(t *testing.T, dir, program, verb string) {
	t.Helper()
	text, err := exec.CommandContext(t.Context(), apiserver.Program(program), verb, dir).Output()
	require.NoError(t, err, dir)
	printed, err := parse(text, "")
	require.NoError(t, err)
	require.NotEmpty(t, printed)
	tree, err := openTree(dir, Options{FileName: filepath.ToSlash, Namespace: "default"})
	require.NoError(t, err)
	c, err := tree.choose(tree.scan(tree.dir))
	require.NoError(t, err)
	var want, got []any
	for _, o := range printed {
		want = append(want, yamltext.PlainValue(o.Node))
	}
	for _, o := range c.objects {
		got = append(got, yamltext.PlainValue(o.Node))
	}
	require.ElementsMatch(t, want, got, dir)
}

func TestObjectsEqualThoseOfKubectlAndHelm(t *testing.T) {
	testutils.Kernel(t, apiserver.Needs("helm")...)
	for _, chart := range []string{"cert-manager", "ingress-nginx", "loki", "redis"} {
		requireSameAs(t, "../../test/projects/testdata/"+chart, "helm", "template")
	}
	create(t, files{
		"base/kustomization.yaml": "{resources: [all.yaml], commonLabels: {team: a}, configMapGenerator: [{name: c, literals: [a=b]}]}",
		"base/all.yaml": manifest("networking.k8s.io/v1", "NetworkPolicy", "p", "spec: {podSelector: &s {matchLabels: {app: a}}, ingress: [{from: [{podSelector: *s}]}]}") +
			manifest("apps/v1", "Deployment", "d", "spec: {template: {spec: {containers: [{name: a, image: a, envFrom: [{configMapRef: {name: c}}]}]}}}"),
		"part/kustomization.yaml": "{kind: Component, resources: [p.yaml]}",
		"part/p.yaml":             policy("q") + manifest("v1", "Secret", "folded", "stringData:\n  a: >-\n    one\n      two\n    three"),
		"prod/patch.yaml":         manifest("apps/v1", "Deployment", "d", "spec: {template: {spec: {containers: [{name: a, ports: [{containerPort: 80}]}]}}}"),
		"prod/suffix.yaml":        manifest("builtin", "SuffixTransformer", "s", "suffix: -s\nfieldSpecs: [{path: metadata/name}]"),
		"prod/kustomization.yaml": `{namespace: shop, namePrefix: x-, bases: [../base], components: [../part], patches: [{path: patch.yaml}], transformers: [suffix.yaml],
  replacements: [{source: {kind: ConfigMap, fieldPath: data.a}, targets: [{select: {name: p}, fieldPaths: [spec.podSelector.matchLabels.app]}]}]}`,
	})
	requireSameAs(t, "prod", "kubectl", "kustomize")
}
