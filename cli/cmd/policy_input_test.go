package cmd

import (
	"bytes"
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

var updateWrongInputs = flag.Bool("update", false, "write the present answers into testdata/wrong-inputs.txt")

// inFolderOf makes a new folder with the files the current one.
func inFolderOf(t *testing.T, files map[string]string) {
	t.Helper()
	t.Chdir(t.TempDir())
	for name, text := range files {
		require.NoError(t, os.MkdirAll(filepath.Dir(name), 0o755))
		require.NoError(t, os.WriteFile(name, []byte(text), 0o600))
	}
}

// pipeInto runs weir with a file as its standard input, and returns all that it prints.
func pipeInto(t *testing.T, file, args string) (string, int) {
	t.Helper()
	in, err := os.Open(file)
	require.NoError(t, err)
	defer in.Close()
	defer func(was *os.File) { os.Stdin = was }(os.Stdin)
	os.Stdin = in
	var out bytes.Buffer
	code := Execute(strings.Fields(args), &out, &out)
	return out.String(), code
}

func TestWrongInputs(t *testing.T) {
	const path = "testdata/wrong-inputs.txt"
	golden, err := os.ReadFile(path)
	require.NoError(t, err)
	cases := strings.Split(string(golden), "\n## ") // the first is the introduction
	require.Greater(t, len(cases), 120)
	for i, want := range cases[1:] {
		title, _, _ := strings.Cut(want, "\n")
		t.Run(title, func(t *testing.T) {
			inFolderOf(t, filesOfCase(cases[0]+want))
			got := ""
			for line := range strings.Lines(want) {
				if !strings.HasPrefix(line, "  >") && !strings.HasPrefix(line, "exit ") {
					got += line
				}
				if args, ok := strings.CutPrefix(line, "$ weir "); ok {
					out, code := pipeInto(t, os.DevNull, args)
					require.NotRegexp(t, `json:|unmarshal|strconv|Parse[A-Z]|int32|%!`, out, "words of Go's libraries")
					for printed := range strings.Lines(out) {
						got += strings.TrimRight("  > "+printed, " \n") + "\n"
					}
					got += fmt.Sprintln("exit", code)
				}
			}
			if cases[i+1] = got; !*updateWrongInputs {
				require.Equal(t, want, got, "if the new answer is right: go test ./cli/cmd -run WrongInputs -update")
			}
		})
	}
	if *updateWrongInputs {
		require.NoError(t, os.WriteFile(path, []byte(strings.Join(cases, "\n## ")), 0o644))
	}
}

func filesOfCase(text string) map[string]string {
	files, name := map[string]string{}, ""
	for line := range strings.Lines(text) {
		if rest, ok := strings.CutPrefix(line, "file "); ok {
			name = strings.TrimSpace(rest)
		} else if rest, ok := strings.CutPrefix(line, "  | "); ok {
			files[name] += rest
		}
	}
	return files
}

const (
	renderedApps = `---
# Source: shop/templates/apps.yaml
apiVersion: apps/v1
kind: DeploymentList
items:
- {metadata: {name: web}, spec: {replicas: 2, template: {metadata: {labels: {app: web}}}}}
- {metadata: {name: db}, spec: {template: {spec: {containers: [{ports: [{containerPort: 5432}]}]}}}}
`
	renderedRules = `---
{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {name: web-only}, spec: {podSelector: {}, ingress: [{from: [{podSelector: {matchLabels: {app: web}}}]}]}}
---
{apiVersion: weir.net/v1, kind: PolicyTest, metadata: {name: t}, expect: [{from: web, to: db, port: 5432, verdict: allow}]}
`
)

func TestEveryOfflineCommandReadsTheStandardInput(t *testing.T) {
	dump, err := filepath.Abs("testdata/kubectl-get.yaml")
	require.NoError(t, err)
	inFolderOf(t, map[string]string{"new.yaml": renderedApps + renderedRules, "old.yaml": renderedApps})
	for _, c := range []struct {
		stdin, args, want string
		code              int
	}{
		{"new.yaml", "validate - --replicas", "1 policy, 3 pods, 0 problems", exitOK},
		{"old.yaml", "lint -", "0 policies, 2 pods", exitOK},
		{"new.yaml", "test -", "passed, 0 failed", exitOK},
		{"new.yaml", "table - -n shop", "shop/db", exitOK},
		{"new.yaml", "explain -f - -n shop db web 80", "shop/web-only", exitNo},
		{"new.yaml", "diff old.yaml -", "allow becomes deny", exitNo},
		{"new.yaml", "diff - old.yaml", "deny becomes allow", exitNo},
		{os.DevNull, "diff old.yaml new.yaml", "allow becomes deny", exitNo},
		{"new.yaml", "fmt -", "# Source: shop/templates/apps.yaml\napiVersion", exitOK},
		{dump, "validate -", "1 policy, 1 pod, 0 problems\n", exitOK},
		{dump, "explain -f - shop/web-7d4b9c-x2x9z 169.254.169.254 80", "AdminNetworkPolicy guard", exitNo},
	} {
		out, code := pipeInto(t, c.stdin, "policy "+c.args)
		require.Contains(t, out, c.want, c.args)
		require.Equal(t, c.code, code, c.args)
	}
}

func TestThePoliciesAreJudgedInEachContext(t *testing.T) {
	inFolderOf(t, map[string]string{"rules/a.yaml": renderedRules, "prod/a.yaml": renderedApps,
		"prod/lab/outside.yaml": "hosts: [{name: bank, addresses: [203.0.113.1]}]", "next/a.yaml": strings.Replace(renderedApps, "app: web", "app: www", 1)})
	const both = " --context next=- --context prod=prod"
	out, code := pipeInto(t, "next/a.yaml", "policy test rules -o json"+both)
	require.Equal(t, exitNo, code, out)
	var answers map[string]struct{ Passed, Failed int }
	require.NoError(t, json.Unmarshal([]byte(out), &answers))
	require.Equal(t, map[string]struct{ Passed, Failed int }{"next": {0, 1}, "prod": {1, 0}}, answers)
	for _, c := range []struct {
		args, want string
		code       int
	}{
		{"validate", "## context next.*0 policies, 2 pods.*## context prod.*0 policies, 2 pods", exitOK},
		{"lint rules", "next.*1 policy, 2 pods.*prod.*1 policy, 2 pods", exitNo},
		{"table", "next.*default/db.*prod.*bank", exitOK},
		{"explain bank db 5432", "weir: context next: .*## context prod.*(?i:allow)", exitFailed},
		{"test rules --junit r.xml", "once for each --context", exitFailed},
	} {
		out, code = pipeInto(t, "next/a.yaml", "policy "+c.args+both)
		require.Regexp(t, "(?s)"+c.want, out, c.args)
		require.Equal(t, c.code, code, out)
	}
}
