package cmd

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/owenrumney/go-sarif/v3/pkg/report/v210/sarif"
	"github.com/stretchr/testify/require"
	"github.com/yuin/goldmark"
	"github.com/yuin/goldmark/extension"
	"github.com/yuin/goldmark/renderer/html"
	"sigs.k8s.io/yaml"
)

const ciExamples = "../../examples/ci/"

// ciReports are the three reports of a run.
type ciReports struct {
	junit, markdown, html string
	run                   *sarif.Run
}

// validReports reads the reports in a folder, checks JUnit and SARIF against their schemas,
// and renders the summary as GitHub Flavored Markdown.
func validReports(t *testing.T, dir string) ciReports {
	t.Helper()
	read := func(name string) []byte {
		text, err := os.ReadFile(filepath.Join(dir, name))
		require.NoError(t, err)
		return text
	}
	out, err := exec.Command("xmllint", "--noout", "--nonet", "--schema", "../../offline/testfile/testdata/junit.xsd", filepath.Join(dir, "weir.xml")).CombinedOutput()
	require.NoError(t, err, "%s", out)

	report, err := sarif.FromBytes(read("weir.sarif"))
	require.NoError(t, err)
	require.NoError(t, report.Validate())
	validated, err := json.Marshal(report)
	require.NoError(t, err)
	require.JSONEq(t, string(read("weir.sarif")), string(validated), "the schema has seen the whole file")

	var page bytes.Buffer
	require.NoError(t, goldmark.New(goldmark.WithExtensions(extension.GFM), goldmark.WithRendererOptions(html.WithUnsafe())).Convert(read("weir.md"), &page))
	return ciReports{string(read("weir.xml")), string(read("weir.md")), page.String(), report.Runs[0]}
}

// results returns the second column of the summary's table.
func (r ciReports) results() string {
	var out []string
	for _, m := range regexp.MustCompile(`<tr>\n<td>.*</td>\n<td>(?:<strong>)?(\w+)`).FindAllStringSubmatch(r.html, -1) {
		out = append(out, m[1])
	}
	return strings.Join(out, " ")
}

func runCI(t *testing.T, want int, args ...string) ciReports {
	t.Helper()
	dir := t.TempDir()
	code, out, errOut := runWeir(t, append([]string{"policy", "ci", "--junit", dir + "/weir.xml", "--sarif", dir + "/weir.sarif", "--markdown", dir + "/weir.md"}, args...)...)
	require.Equal(t, want, code, out+errOut)
	return validReports(t, dir)
}

// greenWith is a copy of the green example with another text in one file.
func greenWith(t *testing.T, name, text string) string {
	dir := t.TempDir()
	require.NoError(t, os.CopyFS(dir, os.DirFS(ciExamples+"green")))
	write(t, filepath.Join(dir, name), text)
	return dir
}

func TestCIHasOneExitCodeAndThreeValidReports(t *testing.T) {
	const policy = "apiVersion: networking.k8s.io/v1\nkind: NetworkPolicy\nmetadata: {name: more, namespace: blog}\n"
	base, green, invalid := ciExamples+"base", ciExamples+"green", greenWith(t, "more.yaml", policy+"spec: {podSelectr: {}}")
	for _, c := range []struct {
		name    string
		args    []string
		code    int
		results string
	}{
		{"green", []string{base, green}, exitOK, "passed passed passed passed"},
		{"red", []string{base, ciExamples + "red"}, exitNo, "passed failed failed passed"},
		{"only lint", []string{base, greenWith(t, "more.yaml", policy+"spec: {podSelector: {matchLabels: {app: wep}}, policyTypes: [Ingress]}")}, exitNo, "passed failed passed passed"},
		{"no tests", []string{base, greenWith(t, "blog_test.yaml", "")}, exitOK, "passed passed skipped passed"},
		{"an opening", []string{base, green, "--fail-on-diff=opens"}, exitNo, "passed passed passed failed"},
		{"a closing", []string{green, base, "--fail-on-diff=opens"}, exitOK, "passed passed passed passed"},
		{"any change", []string{green, base, "--fail-on-diff=any"}, exitNo, "passed passed passed failed"},
		{"an empty BASE", []string{t.TempDir(), green}, exitOK, "passed passed passed passed"},
		{"an invalid HEAD", []string{base, invalid}, exitNo, "failed skipped skipped skipped"},
		{"an invalid BASE", []string{invalid, green}, exitFailed, "passed passed passed error"},
		{"no HEAD", []string{base, "missing"}, exitFailed, "error skipped skipped skipped"},
	} {
		t.Run(c.name, func(t *testing.T) {
			r := runCI(t, c.code, c.args...)
			require.Equal(t, c.results, r.results(), r.markdown)
			require.Equal(t, c.code == exitNo, strings.Contains(r.junit, "<failure"), r.junit)
			require.Equal(t, c.code == exitFailed, strings.Contains(r.junit, "<error"), r.junit)
			require.Equal(t, c.code != exitFailed, *r.run.Invocations[0].ExecutionSuccessful)
		})
	}
}

func TestCIKnowsTheLocalNodeAsTestDoes(t *testing.T) {
	inFolderOf(t, map[string]string{"head/all.yaml": `
{apiVersion: v1, kind: Node, metadata: {name: n1}, status: {addresses: [{type: InternalIP, address: 192.0.2.1}]}}
---
{apiVersion: v1, kind: Pod, metadata: {name: web}}
---
{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {name: deny}, spec: {podSelector: {}, policyTypes: [Ingress]}}
---
{apiVersion: weir.net/v1, kind: PolicyTest, metadata: {name: t}, expect: [{from: 192.0.2.1, to: web, port: 80, verdict: allow}]}
`})
	for _, command := range []string{"test head", "ci head head"} {
		code, out, errOut := runWeir(t, strings.Fields("policy "+command+" --node n1")...)
		require.Equal(t, exitOK, code, "%s: %s%s", command, out, errOut)
	}
}

func TestTheRedExampleNamesItsCauses(t *testing.T) {
	r := runCI(t, exitNo, ciExamples+"base", ciExamples+"red")
	var places []string
	for _, result := range r.run.Results {
		at := result.Locations[0].PhysicalLocation
		places = append(places, fmt.Sprintf("%s %s:%d", *result.RuleID, strings.TrimPrefix(*at.ArtifactLocation.URI, ciExamples), *at.Region.StartLine))
	}
	require.Subset(t, places, []string{"WL401 red/policies.yaml:39", "test red/blog_test.yaml:7"})
	require.Contains(t, r.junit, `<failure message="the answer is mixed: 0.0.0.0/0`)
	require.Contains(t, r.html, "<h2>Network policy checks: failed</h2>")
	require.Contains(t, r.html, "<strong>Newly allowed from outside</strong>")
}

func TestTheSummaryIsShortAndShowsTheUsersTextAsText(t *testing.T) {
	expect := "  - {from: \"\\n\\n```\\r<img src=x>\\n## passed\", to: db, port: 1, verdict: deny}\n"
	head := greenWith(t, "blog_test.yaml", "apiVersion: weir.net/v1\nkind: PolicyTest\nmetadata: {name: t}\nexpect:\n"+strings.Repeat(expect, 100))
	r := runCI(t, exitNo, head, head)
	require.Contains(t, r.html, "&lt;img src=x&gt;")
	require.NotContains(t, r.html, "<img")
	require.Equal(t, 1, strings.Count(r.html, "<h2>"))
	require.Contains(t, r.html, "<p>The output of the command has the rest.</p>")
	require.Less(t, len(r.markdown), maxListing+1000)
	require.Len(t, r.run.Results, 100)
}

func TestSARIFPathsAreRelativeOrFileURIs(t *testing.T) {
	below, err := filepath.Abs("a b/c.yaml")
	require.NoError(t, err)
	require.Equal(t, "a%20b/c.yaml", fileURI(below))
	require.Equal(t, "file:///elsewhere/c.yaml", fileURI("/elsewhere/c.yaml"))
}

// pullRequest makes a repository whose HEAD merges an example into the base example. It
// also replaces "go install" with a function that installs this test binary as the command.
const pullRequest = `
git init -q -b main . && git config user.name test && git config user.email test@example.com
cp -r "$EXAMPLES/base" "$POLICIES" && ` + envLine + `=$(printf "policy\ninit\n$POLICIES") "$SELF" && git add . && git commit -qm base
CI_MERGE_REQUEST_DIFF_BASE_SHA=$(git rev-parse HEAD)
git switch -qc change && cp "$EXAMPLES/$CHANGE"/* "$POLICIES" && git commit -qam change
git switch -q --detach main && git merge -q --no-ff -m merge change
go() {
	test "$*" = "install github.com/weirnet/weir/cmd/weir@latest"
	mkdir -p "$GOBIN"
	printf '%s\n' '#!/bin/sh' '` + envLine + `=$(printf "%s\n" "$@") exec "$SELF"' > "$GOBIN/weir"
	chmod +x "$GOBIN/weir"
}
`

func TestTheJobsOfTheCIPage(t *testing.T) {
	page, err := os.ReadFile("../../docs/ci.md")
	require.NoError(t, err)
	self, err := os.Executable()
	require.NoError(t, err)
	examples, err := filepath.Abs(ciExamples)
	require.NoError(t, err)
	blocks := regexp.MustCompile("(?s)```yaml test="+t.Name()+"\n(.*?)```").FindAllSubmatch(page, -1)
	require.Len(t, blocks, 2)
	for _, block := range blocks {
		var file struct {
			Jobs map[string]struct { // GitHub
				Env   map[string]string
				Steps []struct{ Run string }
			}
			Weir struct { // GitLab
				Variables map[string]string
				Script    []string
			}
		}
		require.NoError(t, yaml.Unmarshal(block[1], &file))
		script := file.Weir.Script
		for _, step := range file.Jobs["weir"].Steps {
			script = append(script, step.Run)
		}
		for change, code := range map[string]int{"green": exitOK, "red": exitNo} {
			job := exec.Command("bash", "-ec", pullRequest+strings.Join(script, "\n"))
			job.Dir = t.TempDir()
			job.Env = []string{"PATH=" + os.Getenv("PATH"), "SELF=" + self, "EXAMPLES=" + examples, "CHANGE=" + change,
				"POLICIES=" + file.Jobs["weir"].Env["POLICIES"] + file.Weir.Variables["POLICIES"],
				"RUNNER_TEMP=" + t.TempDir(), "GITHUB_STEP_SUMMARY=" + filepath.Join(job.Dir, "weir.md")}
			out, err := job.CombinedOutput()
			require.Equal(t, code, job.ProcessState.ExitCode(), "%v\n%s", err, out)
			require.Contains(t, validReports(t, job.Dir).html, "Newly allowed")
		}
	}
}
