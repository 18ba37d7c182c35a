package cmd

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/owenrumney/go-sarif/v3/pkg/report/v210/sarif"
	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/offline/lint"
)

// runWeir runs a command line and returns its exit code and output.
func runWeir(t testing.TB, args ...string) (code int, out, errOut string) {
	t.Helper()
	var o, e bytes.Buffer
	code = Execute(args, &o, &e)
	return code, o.String(), e.String()
}

var wanted = regexp.MustCompile(`# want (WL[0-9]+)`)

// wantedIn reads the "# want CODE" marks of a folder, as "file:line: CODE".
func wantedIn(t *testing.T, dir string) []string {
	t.Helper()
	files, err := filepath.Glob(filepath.Join(dir, "*.yaml"))
	require.NoError(t, err)
	var out []string
	for _, name := range files {
		text, err := os.ReadFile(name)
		require.NoError(t, err)
		for i, line := range strings.Split(string(text), "\n") {
			for _, m := range wanted.FindAllStringSubmatch(line, -1) {
				out = append(out, fmt.Sprintf("%s:%d: %s", name, i+1, m[1]))
			}
		}
	}
	return out
}

func lintJSON(t *testing.T, wantCode int, path string) []lintFinding {
	t.Helper()
	code, out, errOut := runWeir(t, "policy", "lint", "--format", "json", path)
	require.Equal(t, wantCode, code, "%s%s", out, errOut)
	var r lintReport
	require.NoError(t, json.Unmarshal([]byte(out), &r))
	return append(r.Findings, r.Notes...)
}

func TestLintFindsEveryTrapOnceAndNothingElse(t *testing.T) {
	want := slices.Concat(wantedIn(t, "testdata/traps"), wantedIn(t, "testdata/unread"), wantedIn(t, "testdata/calico"), wantedIn(t, "testdata/meshtraps/east"), wantedIn(t, "testdata/meshtraps/west"), wantedIn(t, "testdata/servicetraps"), wantedIn(t, "testdata/broadtraps"), wantedIn(t, "testdata/namespacetraps"))
	var got, codes []string
	for _, f := range slices.Concat(lintJSON(t, exitNo, "testdata/traps"), lintJSON(t, exitNo, "testdata/unread"), lintJSON(t, exitOK, "testdata/calico"), lintJSON(t, exitNo, "testdata/meshtraps/east"), lintJSON(t, exitOK, "testdata/servicetraps"), lintJSON(t, exitNo, "testdata/broadtraps"), lintJSON(t, exitNo, "testdata/namespacetraps")) {
		got = append(got, fmt.Sprintf("%s:%d: %s", f.File, f.Line, f.Code))
		codes = append(codes, f.Code)
		require.NotEmpty(t, f.Reason)
		require.NotEmpty(t, f.Fix)
	}
	slices.Sort(want)
	slices.Sort(got)
	require.Equal(t, want, got)
	var all []string
	for _, c := range lint.Codes() {
		all = append(all, c.ID)
	}
	slices.Sort(codes)
	require.Equal(t, all, codes, "the folder has one instance of every code")
}

func TestIgnoringShadowedRulesAlsoIgnoresTheBroadOne(t *testing.T) {
	policySays(t, "lint testdata/broadtraps --ignore WL302", exitOK)
}

func TestLintFindsNothingInTheExamples(t *testing.T) {
	require.Len(t, lintJSON(t, exitOK, "../../examples/shop"), 1, "the note about the blocks of the customers")
	_, out, _ := runWeir(t, "policy", "lint", "../../examples/shop")
	require.Contains(t, out, "0 findings")
	require.NotContains(t, out, "0 policies", "the folders below were not read")
}

func TestLintPrintsText(t *testing.T) {
	code, out, _ := runWeir(t, "policy", "lint", "testdata/traps")
	require.Equal(t, exitNo, code)
	for _, want := range wantedIn(t, "testdata/traps") {
		require.Contains(t, out, want+" ")
	}
}

func TestLintWritesValidSARIF(t *testing.T) {
	code, out, _ := runWeir(t, "policy", "lint", "--format", "sarif", "testdata/traps")
	require.Equal(t, exitNo, code)
	report, err := sarif.FromBytes([]byte(out))
	require.NoError(t, err)
	require.NoError(t, report.Validate())
	require.Equal(t, "2.1.0", report.Version)
	require.Len(t, report.Runs, 1)
	var got []string
	for _, r := range report.Runs[0].Results {
		at := r.Locations[0].PhysicalLocation
		got = append(got, fmt.Sprintf("%s:%d: %s", *at.ArtifactLocation.URI, *at.Region.StartLine, *r.RuleID))
		require.Equal(t, *r.RuleID, *report.Runs[0].Tool.Driver.Rules[r.RuleIndex].ID)
	}
	want := wantedIn(t, "testdata/traps")
	slices.Sort(want)
	slices.Sort(got)
	require.Equal(t, want, got)

	code, out, _ = runWeir(t, "policy", "lint", "--format", "sarif", "../../examples/shop")
	require.Equal(t, exitOK, code)
	report, err = sarif.FromBytes([]byte(out))
	require.NoError(t, err)
	require.NoError(t, report.Validate())
}

func TestAPlaceInSARIFIsAReferenceWithoutBlanks(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "a b")
	require.NoError(t, os.Mkdir(dir, 0o700))
	require.NoError(t, os.WriteFile(filepath.Join(dir, "p.yaml"), []byte("{"), 0o600))
	_, out, _ := runWeir(t, "policy", "lint", "--format", "sarif", dir)
	require.Contains(t, out, `/a%20b/p.yaml"`)
}

func TestLintRefusesWrongUsage(t *testing.T) {
	for _, args := range [][]string{{"policy", "lint"}, {"policy", "lint", "--format", "xml", "testdata/traps"}} {
		code, _, errOut := runWeir(t, args...)
		require.Equal(t, exitFailed, code, errOut)
	}
	for _, args := range [][]string{{"policy", "lint", "testdata/none"}, {"policy", "lint", t.TempDir()}} {
		code, _, errOut := runWeir(t, args...)
		require.Equal(t, exitFailed, code)
		require.NotEmpty(t, errOut)
	}
}

func TestLintShowsWhatIsOpenToTheWorld(t *testing.T) {
	const (
		np   = "{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {name: p, namespace: x}, spec: {podSelector: "
		web  = np + "{matchLabels: {app: web}}, "
		cnp  = "{apiVersion: cilium.io/v2, kind: CiliumNetworkPolicy, metadata: {name: p, namespace: x}, spec: {endpointSelector: {}, "
		none = "0 findings\n"
	)
	for _, tt := range []struct {
		spec string
		exit int
		want string
	}{
		{web + "ingress: [{from: [{ipBlock: {cidr: 0.0.0.0/0}}]}]", exitNo, "WL401 open-to-world: the rule allows ingress from the whole internet (0.0.0.0/0) on every port, for the pods with app=web"},
		{web + "ingress: [{from: [{ipBlock: {cidr: 0.0.0.0/1}}, {ipBlock: {cidr: 128.0.0.0/1}}]}]", exitNo, "WL401"},
		{web + "ingress: [{from: [{ipBlock: {cidr: '::/0'}}], ports: [{protocol: TCP}]}]", exitNo, "WL401"},
		{web + "ingress: [{}]", exitNo, "the rule names no peer"},
		{np + "{}, ingress: [{ports: [{port: 443}]}]", exitNo, "on 443/TCP, for every pod of the namespace x"},
		{cnp + "ingress: [{fromEntities: [world]}]", exitNo, "(entity world)"},
		{cnp + "ingress: [{fromEntities: [all]}]", exitNo, "(entity all)"},
		{web + "ingress: [{ports: [{port: 443}]}]", exitOK, "WL402 open-to-outside (note)"},
		{web + "ingress: [{from: [{ipBlock: {cidr: 203.0.113.0/24}}]}]", exitOK, "203.0.113.0/24 (256 public addresses)"},
		{web + "ingress: [{from: [{ipBlock: {cidr: 203.0.0.0/16}}]}]", exitOK, "203.0.0.0/16 (65536 public addresses)"},
		{cnp + "egress: [{toEntities: [world]}]", exitOK, "0 findings, 1 note"},
		{cnp + "egress: [{toPorts: [{ports: [{port: '53'}]}]}]", exitOK, none},
		{cnp + "ingress: [{fromCIDR: [10.0.0.0/8, 'fd00::/8', 203.0.113.7/32]}]", exitOK, none},
		{cnp + "ingress: [{fromEntities: [cluster]}], ingressDeny: [{fromEntities: [world]}]", exitOK, none},
		{cnp + "ingress: [{}]", exitOK, none},
	} {
		file := filepath.Join(t.TempDir(), "p.yaml")
		require.NoError(t, os.WriteFile(file, []byte(tt.spec+"}}"), 0o600))
		exit, out, errOut := runWeir(t, "policy", "lint", file)
		require.Equal(t, tt.exit, exit, "%s\n%s%s", tt.spec, out, errOut)
		require.Contains(t, out, tt.want, tt.spec)
	}
}

func TestAFilteredLabelCountsOfflineAndLintSaysItsCost(t *testing.T) {
	const key = "statefulset.kubernetes.io/pod-name"
	text := "{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {name: p, namespace: x}, spec: {podSelector: {matchLabels: {" + key + ": db-0}}}}\n"
	for i := range 3 {
		text += fmt.Sprintf("---\n{apiVersion: v1, kind: Pod, metadata: {name: db-%d, namespace: x, labels: {app: db, %s: db-%[1]d}}, spec: {containers: [{name: c, image: i}]}}\n", i, key)
	}
	dir := t.TempDir()
	require.NoError(t, os.WriteFile(filepath.Join(dir, "p.yaml"), []byte(text), 0o600))
	found := lintJSON(t, exitNo, dir)
	require.Len(t, found, 2, "the policy selects a pod, so there is no WL202")
	require.Equal(t, "WL403", found[0].Code)
	require.Contains(t, found[1].Reason, "3 with the label, 1 without")
}
