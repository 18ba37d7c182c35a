package cmd

import (
	"encoding/json"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/offline/denials"
	"github.com/weirnet/weir/pkg/history"
)

const (
	newApplication = "../../offline/denials/testdata/new-application.jsonl"
	closedDatabase = `apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: pg, namespace: data}
spec:
  podSelector: {matchLabels: {cnpg.io/cluster: pg}}
  ingress:
    - from: [{podSelector: {}}] # its replicas
`
)

// TestTheDayAfterOfTheManual runs the first command on a record instead of a cluster. The others are those of the first way.
func TestTheDayAfterOfTheManual(t *testing.T) {
	block := regexp.MustCompile("(?s)test=" + t.Name() + "\nweir (.*?)\n(.*?)```")
	firstWay, err := os.ReadFile("../../docs/chained.md")
	require.NoError(t, err)

	text, err := os.ReadFile("../../docs/enforcement.md")
	require.NoError(t, err)
	found := block.FindStringSubmatch(string(text))
	require.NotNil(t, found)
	for line := range strings.Lines(found[2]) {
		require.Contains(t, string(firstWay), "\n"+line)
	}

	policies := savedText(t, "pg.yaml", closedDatabase)
	args := strings.Fields(strings.NewReplacer("--live", newApplication, "policies", filepath.Dir(policies)).Replace(found[1]))
	code, out, errOut := runWeir(t, args...)
	require.Equal(t, exitOK, code, errOut)
	require.Regexp(t, `(?s)shop/wishlist +data/pg +5432/TCP +- +ingress .*added 1 rule to .*may hide further ones`, out)
	require.Contains(t, errOut, "--from: ingress/ingress-nginx-controller, monitoring/prometheus")

	amended, err := os.ReadFile(policies)
	require.NoError(t, err)
	require.True(t, strings.HasPrefix(string(amended), closedDatabase+"    # shop/wishlist"), string(amended))

	code, out, errOut = runWeir(t, args...)
	require.Equal(t, exitOK, code, errOut)
	require.Contains(t, out, "nothing to add")
	again, err := os.ReadFile(policies)
	require.NoError(t, err)
	require.Equal(t, amended, again)
}

func TestDeniedPrintsPoliciesThatAreValidAndInForm(t *testing.T) {
	args := []string{"policy", "suggest", newApplication, "--denied", "-n", "shop", "--for", "wishlist", "--from", "monitoring/prometheus"}
	code, out, errOut := runWeir(t, args...)
	require.Equal(t, exitOK, code, errOut)

	file := savedText(t, "additions.yaml", out)
	for _, command := range [][]string{{"validate"}, {"fmt", "--check"}} {
		code, out, errOut := runWeir(t, append([]string{"policy"}, append(command, file)...)...)
		require.Equal(t, exitOK, code, "%s%s", out, errOut)
	}

	_, out, _ = runWeir(t, append(args, "-o=json")...)
	var result struct{ Allowed, Policies []any }
	require.NoError(t, json.Unmarshal([]byte(out), &result))
	require.Len(t, result.Allowed, 2)
	require.Len(t, result.Policies, 2)
}

func TestDeniedSaysWhatIsWrongWithItsFlags(t *testing.T) {
	for flags, want := range map[string]string{
		"--denied":                                      "--denied needs the workload",
		"--for shop/wishlist":                           "need --denied",
		"--denied --for shop/wishlst":                   "it has shop/deployment/wishlist",
		"--denied --for shop/wishlist --from nobody":    "--from: the record has no workload",
		"--denied --for shop/wishlist --into not/there": "give the directory or the file",
		"--denied --for shop/wishlist --dns=false":      "--dns is for whole policies",
		"--denied --for shop/wishlist --live":           "leave out FILE",
	} {
		code, out, errOut := runWeir(t, append([]string{"policy", "suggest", newApplication}, strings.Fields(flags)...)...)
		require.Equal(t, exitFailed, code, flags)
		require.Empty(t, out)
		require.Contains(t, errOut, want)
	}
}

func TestSuggestCountsTheDenialsThatItLeavesOut(t *testing.T) {
	code, _, errOut := runWeir(t, "policy", "suggest", "-n", "shop", newApplication)
	require.Equal(t, exitOK, code, errOut)
	require.Regexp(t, `leaves out 3 denied connections.*shop/deployment/wishlist.* --denied --for WORKLOAD`, errOut)
}

func TestRequireSettledMakesTheAdviceAGate(t *testing.T) {
	record := recordOf(verdictsOf(shopWeb, shopDB, 5432))
	for _, row := range record.Rows() {
		row.First = recordedAt.AddDate(0, 0, -28)
	}
	code, _, errOut := runWeir(t, "policy", "suggest", "--require-settled", savedRecord(t, record))
	require.Equal(t, exitOK, code, errOut)
	require.Contains(t, errOut, "2 of 2 workloads are settled")

	for _, e := range verdictsOf(shopWeb, shopDB, 9187) {
		row, _ := history.RowOf(&e, func(string) bool { return false })
		record.Add(row)
	}
	file := savedRecord(t, record)
	code, out, errOut := runWeir(t, "policy", "suggest", file)
	require.Equal(t, exitOK, code, errOut)
	require.NotEmpty(t, out)
	require.Contains(t, errOut, "still changing: shop/db (new ports until")

	code, out, _ = runWeir(t, "policy", "suggest", "--require-settled", file)
	require.Equal(t, exitNo, code)
	require.Empty(t, out)
}

func TestACallThatStaysDeniedIsNotReportedAsAllowed(t *testing.T) {
	plan := denials.Plan{AlreadyAllowed: 2, StillDenied: 1, Warnings: []string{"a deny rule decides"}}
	require.Contains(t, deniedResult{plan: plan}.whyNothing(), "the warnings say what stays denied")
}
