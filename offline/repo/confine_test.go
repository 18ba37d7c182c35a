package repo

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestNothingIsFetchedOrRun(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { t.Errorf("%s was fetched", r.URL) }))
	defer server.Close()
	programs := t.TempDir()
	ran := filepath.Join(programs, "ran")
	for _, name := range []string{"git", "helm", "plugin"} {
		require.NoError(t, os.WriteFile(filepath.Join(programs, name), []byte("#!/bin/sh\n: >"+ran), 0o700))
	}
	t.Setenv("PATH", programs)
	for _, text := range []string{
		"resources: [URL/a.yaml]", "bases: [URL/a/b.git//c]", "components: [URL/a/b]", "resources: ['git::URL/a/b']", "crds: [URL]", "configurations: [URL]",
		"openapi: {path: URL}", "patches: [{path: URL}]", "replacements: [{path: URL}]", "configMapGenerator: [{name: a, files: [a=URL]}]",
		"secretGenerator: [{name: a, envs: [URL]}]", "transformers: [URL]", "transformers: [builtin.yaml]", "transformers: [made]",
		"generators: [plugin.yaml]", "helmCharts: [{name: a, repo: URL}]",
	} {
		t.Run(text, func(t *testing.T) {
			create(t, files{"kustomization.yaml": strings.ReplaceAll(text, "URL", server.URL),
				"builtin.yaml":            manifest("builtin", "PatchTransformer", "p", "PATH: "+server.URL),
				"made/kustomization.yaml": `{resources: [p.yaml], patches: [{target: {name: p}, patch: '[{"op": "add", "path": "/path", "value": "` + server.URL + `"}]'}]}`,
				"made/p.yaml":             manifest("builtin", "PatchTransformer", "p", ""),
				"plugin.yaml":             "{apiVersion: a.example/v1, kind: P, metadata: {name: p, annotations: {config.kubernetes.io/function: 'exec: {path: plugin}'}}}"})
			_, gaps := outcome(t, Options{})
			require.Regexp(t, server.URL+"|is not run|chart a|files of ConfigMap", gaps)
			require.NoFileExists(t, ran)
		})
	}
	create(t, files{"Chart.yaml": chartYAML, "values.schema.json": `{"$ref": "` + server.URL + `"}`, "templates/p.yaml": policy(`p{{ getHostByName "localhost" }}`)})
	requirePolicies(t, Options{}, "", "default/p templates/p.yaml:2")

	create(t, files{"kustomization.yaml": "{resources: [" + server.URL + ", p.yaml], patches: [{path: patch.yaml}], configMapGenerator: [{name: far, behavior: merge}]}",
		"p.yaml": policy("near"), "patch.yaml": policy("far")})
	requirePolicies(t, Options{}, server.URL+"\n", "default/near p.yaml:1")
}

func TestCyclesEscapesAndOversizeInputAreRefused(t *testing.T) {
	bomb := "a0: &a0 [x]\n"
	for i := range 40 {
		bomb += fmt.Sprintf("a%d: &a%[1]d [*a%d, *a%[2]d]\n", i+1, i)
	}
	const cycle, leaves = "cycle detected", "leaves the repository"
	for name, c := range map[string]struct {
		files
		want string
	}{
		"cycle of bases":   {files{"a/kustomization.yaml": "resources: [../b]", "b/kustomization.yaml": "resources: [../a]"}, cycle},
		"cycle of plugins": {files{"kustomization.yaml": "transformers: [.]"}, cycle},
		"cycle of charts":  {files{"Chart.yaml": chartYAML + "dependencies: [{name: c, repository: 'file://.'}]"}, cycle},
		"cycle of links":   {files{"Chart.yaml": chartYAML, "templates/up": "-> .."}, cycle},
		"endless template": {files{"Chart.yaml": chartYAML, "templates/a.yaml": `{{ define "a" }}{{ include "a" . }}{{ end }}{{ include "a" . }}`}, "nested reference"},
		"empty file":       {files{"kustomization.yaml": ""}, "is empty"},
		"file outside":     {files{"kustomization.yaml": "resources: [../out/p.yaml]"}, leaves},
		"base outside":     {files{"kustomization.yaml": "resources: [link]", "link": "-> ../out"}, leaves},
		"template outside": {files{"Chart.yaml": chartYAML, "templates/p.yaml": "-> ../../out/p.yaml"}, leaves},
		"path outside":     {files{"f.yaml": flux("f", "path: ../out")}, leaves},
		"aliases":          {files{"kustomization.yaml": "resources: [a.yaml]", "a.yaml": manifest("v1", "ConfigMap", "a", bomb)}, "too many values"},
		"inline aliases":   {files{"kustomization.yaml": fmt.Sprintf("patches: [{patch: %q}]", bomb)}, "too many values"},
		"large file":       {files{"kustomization.yaml": "resources: [a.yaml]", "a.yaml": strings.Repeat(" ", maxFileBytes+1)}, "more than 32 MiB"},
	} {
		t.Run(name, func(t *testing.T) {
			c.files["../out/p.yaml"], c.files["../out/kustomization.yaml"] = policy("p"), "resources: [p.yaml]"
			create(t, c.files)
			policies, gaps := outcome(t, Options{})
			require.Empty(t, policies)
			require.Contains(t, gaps, c.want)
		})
	}
}
