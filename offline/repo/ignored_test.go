package repo

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestTheLastMatchingIgnoreRuleDecides(t *testing.T) {
	file := strings.Split("apps/shop/policy.yaml", "/")
	for _, rules := range []string{"policy.yaml", "*.yaml \r\n", "shop", "shop/", "/apps", "apps/**/policy.yaml", "**/apps", "!apps\n/*"} {
		require.True(t, applyIgnoreRules(rules, file, false), rules)
	}
	for _, rules := range []string{"\n", "#*", "/shop", "policy.yaml/", "shop/policy.yaml", "apps/*.yaml", "/*\n!/apps/shop/", "["} {
		require.False(t, applyIgnoreRules(rules, file, false), rules)
	}
}

func TestPatternsOfValueFilesKeepTheOrderOfArgoCD(t *testing.T) {
	create(t, files{"env/a.yaml": "", "env/b.yaml": "", "env/more/c.yaml": "", "env/z.yaml": "", "env/z.txt": ""})
	all, err := openTree(".", Options{})
	require.NoError(t, err)

	var s argoSource
	s.Helm.ValueFiles = []string{"env/**/*.yaml", "./env/a.yaml", "env/*.yaml"}
	want := []string{"env/b.yaml", "env/z.yaml", "env/more/c.yaml", "env/a.yaml"}
	require.Equal(t, want, all.deploy().argoValueFiles(nil, s, all.dir))
}

func TestIgnoreRulesStartAtTheTopOfTheRepository(t *testing.T) {
	create(t, files{
		"deploy/source.yaml": `{apiVersion: source.toolkit.fluxcd.io/v1, kind: GitRepository, metadata: {name: flux-system}, spec: {ignore: "/*\n!/deploy"}}`,
		"deploy/policy.yaml": "{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {name: a}, spec: {podSelector: {}}}",
		"deploy/sync.yaml": "{apiVersion: kustomize.toolkit.fluxcd.io/v1, kind: Kustomization, metadata: {name: a}, " +
			"spec: {path: ./, sourceRef: {kind: GitRepository, name: flux-system}}}",
	})

	r, err := Read("deploy", Options{FileName: filepath.ToSlash})
	require.NoError(t, err)
	require.Empty(t, r.Gaps)
	require.Len(t, r.Judged, 1)
}
