//go:build soak

package compat

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/testutils"
)

// plantedBreaks are edits of the tree, each with a part of what its check must report.
var plantedBreaks = []struct{ check, file, old, new, finding string }{
	{"rest", "api/v1/openapi.yaml", "  /why:", "  /because:", "gone: GET /why"},
	{"protobuf", "api/hubble/peer/peer.proto", "address = 2", "address = 22", "address = 2 "},
	{"crds", "operator/crds/ciliumcidrgroups.yaml", "externalCIDRs", "cidrs", "CiliumCIDRGroup.spec.externalCIDRs"},
	{"chart", "install/chart/values.schema.json", `"native", "vxlan"`, `"native"`, `values.routing may be "vxlan"`},
	{"chart", "install/chart/values.yaml", "masquerade: true", "masquerade: false", "values.masquerade defaults to true"},
	{"metrics", "docs/metrics.md", "`weir_identities`", "`weir_identity_count`", "gone: weir_identities"},
	{"commands", "cli/cmd/demo.go", `"demo DIR"`, `"show DIR"`, "gone: weir lab demo"},
	{"commands", "proxy/cmd/root.go", `"stay"`, `"remain"`, "gone: weir-proxy --stay"},
	{"commands", "proxy/cmd/root.go", "10*time.Minute", "9*time.Minute", "--drain (default 10m0s)"},
	{"settings", "daemon/cmd/config.go", `"socket-group"`, `"api-group"`, "gone: key socket-group"},
	{"settings", "daemon/cmd/config.go", `(k, "WEIR_")`, `(k, "WEIR_AGENT_")`, "gone: variable WEIR_MTU"},
	{"offline", "cli/cmd/policy_diff.go", "return errNo", "return nil", "diff examples/shop next -o json exits with 1"},
	{"offline", "cli/cmd/version.go", `"api"`, `"contract"`, "weir version -o json: $.api"},
	{"agent", "api/v1/gen/api.gen.go", `json:"lastStation`, `json:"station`, "weir endpoint list -o json: $[].lastStation"},
}

// copyTree returns a clone with the tree's uncommitted changes.
func copyTree(t *testing.T) string {
	dir := t.TempDir()
	shell(t, "../..", `git clone --quiet --shared --no-checkout . "$0"
		{ git ls-files --cached --others --exclude-standard; ls bpf/objects/*.o; } | tar --create --ignore-failed-read --files-from - | tar --extract -C "$0"
		ln -s "$PWD/cli/ui/node_modules" "$0/cli/ui/"`, dir)
	return dir
}

func TestEachCheckFindsItsPlantedBreaks(t *testing.T) {
	released, _ := versions(t)
	dir := copyTree(t)
	findings := map[string][]string{}
	for _, b := range plantedBreaks {
		text := readFile(t, dir, b.file)
		require.True(t, strings.Contains(text, b.old), "%s lacks %s", b.file, b.old)
		require.NoError(t, os.WriteFile(filepath.Join(dir, b.file), []byte(strings.ReplaceAll(text, b.old, b.new)), 0o600))
		findings[b.check] = append(findings[b.check], b.finding)
	}
	shell(t, dir, "make build")
	for name, run := range checks {
		t.Run(name, func(t *testing.T) {
			if name == needsRoot {
				testutils.Kernel(t)
			}
			require.NotEmpty(t, findings[name], "plant a break for this check")
			found := strings.Join(run(t, released, version{dir, filepath.Join(dir, "bin"), released.examples}), "\n")
			for _, finding := range findings[name] {
				assert.Contains(t, found, finding)
			}
		})
	}
}

func TestEachLinterFindsItsPlantedMistakeOnlyInNewFiles(t *testing.T) {
	out := shell(t, copyTree(t), `
		printf 'package spell\n\nimport "os"\n\nfunc init() { os.Remove("x") }\n' >pkg/util/spell/planted_test.go
		printf '#!/bin/sh\nls $1\n' >install/planted
		printf 'import "./common.js";\nconst unused = 1;\nexport const twice = (n) => 2 * n;\n' >cli/ui/page/planted.js
		echo 'func unusedInAnOldFile() { return; println() }' >>pkg/util/spell/doc.go
		! test/lint/lint.sh`)
	assert.Contains(t, out, "failed: golangci-lint shellcheck eslint tsc")
	for _, finding := range []string{`planted_test.go.*errcheck`, `doc.go.*govet`, `In install/planted line 2`, `'unused'.*no-unused-vars`, `planted.js.*TS7006`} {
		assert.Regexp(t, finding, out)
	}
	assert.NotRegexp(t, `unusedInAnOldFile|common.js\(`, out)
}

func TestEachRuleOfImportsFindsItsPlantedBreach(t *testing.T) {
	dir := copyTree(t)
	breaches := map[string][2]string{ // by rule: who imports what
		"pkg":       {"pkg/why", "offline/yamltext"},
		"offline":   {"offline/gate", "cli/layout"},
		"daemon":    {"daemon/preflight", "operator/taints"},
		"no-kernel": {"pkg/policy/explain", "pkg/bpf"},
		"cells":     {"pkg/chained/impact", "pkg/policy/cell"},
	}
	for _, b := range breaches {
		text := fmt.Sprintf("package %s\n\nimport _ \"github.com/weirnet/weir/%s\"\n", filepath.Base(b[0]), b[1])
		require.NoError(t, os.WriteFile(filepath.Join(dir, b[0], "planted.go"), []byte(text), 0o600))
	}

	out := shell(t, dir, "! test/lint/lint.sh")
	for rule, b := range breaches {
		assert.Regexp(t, b[0]+`/planted.go.*list '`+rule+`'.*depguard`, out)
	}
}

// denseCode has each form that test/lint/rules/rules.go refuses, marked "dense", beside the forms that it accepts.
const denseCode = `package spell

func Planted(a, b, ok bool, n int, f func() (int, error)) (err error) {
	if n++; a { // dense
		return nil
	} else if n = 2; a { // dense
		return err
	} else if n, err = f(); err != nil {
		return err
	}
	if n, err = f(); a { // dense
		return err
	}
	if n += 2; a { // dense
		return nil
	}
	if print(); a { // dense
		return nil
	}
	switch n = n / 2; n { // dense
	case 1:
	}
	switch a = !a; { // dense
	case a:
	}
	switch _, err = f(); {
	case err != nil:
	}
	if _, ok = any(n).(int); ok {
		return nil
	}
	if m := n; m > 0 {
		return nil
	}

	x, y, z := 1, 2, 3 // dense
	x, y, z = y, z, x  // dense
	x, y = y, x
	print(x, y, z)

	print(a && b || ok) // dense
	print(a || b && ok) // dense
	print(a || (b && ok), (a || b) && ok)
	return nil
}
`

func TestLintRefusesDenseCodeOnlyInNewSourceFiles(t *testing.T) {
	out := shell(t, copyTree(t), `
		echo -n "$0" >pkg/util/spell/planted.go
		echo -n "${0/Planted/InATest}" >pkg/util/spell/planted_test.go
		echo -n "${0/*Planted/func InAnOldFile}" >>pkg/util/spell/doc.go
		! test/lint/lint.sh`, denseCode)

	var want, found []string
	for i, line := range strings.Split(denseCode, "\n") {
		if strings.HasSuffix(line, "// dense") {
			want = append(want, fmt.Sprintf("planted.go:%d", i+1))
		}
	}
	for _, finding := range regexp.MustCompile(`(\w+\.go:\d+):.*\(gocritic\)`).FindAllStringSubmatch(out, -1) {
		found = append(found, finding[1])
	}
	assert.ElementsMatch(t, want, found, out)
}
