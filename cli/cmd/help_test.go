package cmd

import (
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/google/shlex"
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// workingCommands returns c and the commands below it, without those that only list others.
func workingCommands(c *cobra.Command) (found []*cobra.Command) {
	if !c.HasSubCommands() || c.Name() == "sysdump" {
		found = append(found, c)
	}
	for _, sub := range c.Commands() {
		if sub.IsAvailableCommand() {
			found = append(found, workingCommands(sub)...)
		}
	}
	return found
}

// helpSections returns the headings of a help from its usage on, and the text below each.
func helpSections(t *testing.T, command string) (headings []string, texts map[string]string) {
	code, out, errOut := runWeir(t, append(strings.Fields(command), "--help")...)
	require.Equal(t, exitOK, code, errOut)
	_, usage, _ := strings.Cut(out, "\nUsage:\n")

	texts = map[string]string{}
	for _, section := range regexp.MustCompile(`(?m)^(\S.*):\n((?:  .*\n)+)`).FindAllStringSubmatch(usage, -1) {
		headings = append(headings, section[1])
		texts[section[1]] = section[2]
	}
	return headings, texts
}

// allHelps returns the help of every command and topic, as a pipe gets it.
func allHelps(t *testing.T, c *cobra.Command) map[*cobra.Command]string {
	code, help, errOut := runWeir(t, append([]string{"help"}, strings.Fields(c.CommandPath())[1:]...)...)
	require.Equal(t, exitOK, code, errOut)

	helps := map[*cobra.Command]string{c: help}
	for _, sub := range c.Commands() {
		maps.Copy(helps, allHelps(t, sub))
	}
	return helps
}

func TestEachHelpBeginsWithItsSummaryAndFits100Columns(t *testing.T) {
	helps := allHelps(t, Root())
	require.Greater(t, len(helps), 77)

	for c, help := range helps {
		summary, _, _ := strings.Cut(help, "\n\n")
		assert.Equal(t, strings.ToLower(c.Short)+".", strings.ToLower(strings.ReplaceAll(summary, "\n", " ")), c.CommandPath())
		assert.Empty(t, regexp.MustCompile(`.{101,}`).FindAllString(help, -1), c.CommandPath())
	}
}

func TestTheHelpSaysDirectory(t *testing.T) {
	// Scripts use the flag --folder and the value folder of --store.
	withoutPromisedNames := strings.NewReplacer("--folder", "", "share: folder (", "", `(default "folder")`, "").Replace

	for c, help := range allHelps(t, Root()) {
		assert.NotRegexp(t, `(?i)folder`, withoutPromisedNames(help), c.CommandPath())
	}
}

func TestTheHelpFitsANarrowTerminal(t *testing.T) {
	var help strings.Builder
	root := (&app{width: 60}).root()
	root.SetOut(&help)
	root.SetArgs([]string{"observe", "--help"})
	require.NoError(t, root.Execute())

	for line := range strings.SplitSeq(help.String(), "\n") {
		assert.LessOrEqual(t, len(line), 60, line)
	}
	require.Contains(t, help.String(), "      --from END\n          the source is this END")
}

func TestAWrappedExampleIsTheSameCommand(t *testing.T) {
	const example = `  weir policy explain -f examples/api web api http --http 'GET /a long path'   # denied by the proxy, which ends with exit code 1`
	const want = `  # denied by the proxy, which ends with
  # exit code 1
  weir policy explain -f examples/api \
    web api http --http \
    'GET /a long path'
`
	require.Equal(t, want, wrapExamples(example, 40))
	require.Equal(t, example+"\n", wrapExamples(example, len(example)))
}

func TestTheHelpGroupsCommandsAndFlagsBySubject(t *testing.T) {
	headings, texts := helpSections(t, "")
	require.Equal(t, []string{"Test policies", "Observe a cluster", "Connect clusters", "Inspect a node", "Run a lab", "Other commands", "Flags"}, headings)
	require.Contains(t, texts["Inspect a node"], "  endpoint ")
	require.Regexp(t, `^  completion .*\n  help .*\n  version .*\n$`, texts["Other commands"])

	headings, texts = helpSections(t, "observe")
	require.Equal(t, []string{"Examples", "Flags", "Filter flags", "Relay flags", "Cluster flags", "Global flags"}, headings)
	require.Contains(t, texts["Filter flags"], "  -t, --type TYPE ")
	require.Contains(t, texts["Cluster flags"], " --context NAME ")
	require.Regexp(t, `-f, --follow +print new flows until interrupted\n`, texts["Flags"])

	headings, texts = helpSections(t, "policy diff")
	require.Equal(t, []string{"Examples", "Flags", "Filter flags", "Input flags", "Repository flags", "Cluster flags", "Global flags"}, headings)
	require.Contains(t, texts["Input flags"], " --replicas ")
	require.Contains(t, texts["Repository flags"], " --values FILE ")
}

func TestEachHelpListsEachFlagOnceAndAValueOnlyForSwitchesThatAreOn(t *testing.T) {
	for _, c := range workingCommands(Root()) {
		_, help, _ := runWeir(t, append(strings.Fields(c.CommandPath())[1:], "--help")...)
		check := func(f *pflag.Flag) {
			entries := regexp.MustCompile(`(?m)^  (?:-\w, |    )--`+f.Name+`( |\[=true\|false\])`).FindAllStringSubmatch(help, -1)
			if f.Hidden {
				assert.Empty(t, entries, "%s --%s", c.CommandPath(), f.Name)
			} else if assert.Len(t, entries, 1, "%s --%s", c.CommandPath(), f.Name) {
				assert.Equal(t, f.DefValue == "true", entries[0][1] != " ", "%s --%s", c.CommandPath(), f.Name)
			}
		}
		c.LocalFlags().VisitAll(check)
		c.InheritedFlags().VisitAll(check)
	}
}

func TestEveryCommandForPoliciesAndClustersHasAnExample(t *testing.T) {
	root := Root()
	checked := 0
	for _, top := range root.Commands() {
		if top.GroupID != root.Groups()[0].ID && top.GroupID != root.Groups()[1].ID {
			continue
		}
		for _, c := range workingCommands(top) {
			assert.Contains(t, c.Example, c.CommandPath(), "%s has no example", c.CommandPath())
			checked++
		}
	}
	require.Greater(t, checked, 25)
}

// test/docs runs the other examples of docs/cli.md.
func TestExamplesThatCannotRunAreWellFormed(t *testing.T) {
	page, err := os.ReadFile("../../docs/cli.md")
	require.NoError(t, err)
	blocks := regexp.MustCompile("(?s)```sh test="+t.Name()+"\n(.*?)```").FindAllStringSubmatch(string(page), -1)
	require.NotEmpty(t, blocks)

	for _, block := range blocks {
		for line := range strings.Lines(block[1]) {
			command, _, _ := strings.Cut(line, " > ")
			words, err := shlex.Split(command)
			require.NoError(t, err, line)
			c, rest, err := Root().Find(words[1:])
			require.NoError(t, err, line)
			require.NoError(t, c.ParseFlags(rest), line)
			require.NoError(t, c.ValidateArgs(c.Flags().Args()), line)
			require.NoError(t, c.ValidateFlagGroups(), line)
		}
	}
}

func TestANestedCommandIsSuggested(t *testing.T) {
	for args, want := range map[string]string{
		"lint":                "did you mean weir policy lint?",
		"lint --format sarif": "did you mean weir policy lint?",
		"expalin a b":         "did you mean weir policy explain?",
		"policy why a b":      "did you mean weir why?",
		"show":                "did you mean weir log show or weir sysdump show?",
		"stauts":              "did you mean status?",
		"frobnicate":          "see weir --help",
	} {
		code, _, errOut := runWeir(t, strings.Fields(args)...)
		require.Equal(t, exitFailed, code, args)
		require.Contains(t, errOut, want, args)
	}

	root := Root()
	for _, c := range workingCommands(root) {
		onTop := slices.ContainsFunc(root.Commands(), func(top *cobra.Command) bool { return top.Name() == c.Name() })
		if !onTop {
			_, _, errOut := runWeir(t, c.Name())
			require.Regexp(t, "did you mean .*"+c.CommandPath()+`\b`, errOut)
		}
	}
}

func TestEveryCommandThatNeedsAnAgentHasLive(t *testing.T) {
	needNoAgent := regexp.MustCompile(`^weir (lab .*|mesh .*|policy (ci|fmt|init|test|validate)|sysdump show|check (connectivity|unmanaged))$`)
	for _, c := range workingCommands(Root()) {
		if !needNoAgent.MatchString(c.CommandPath()) {
			assert.NotNil(t, c.Flags().Lookup("live"), "add %s to nodeCommands", c.CommandPath())
		}
	}
}

// test/laptop has the calls that do reach a cluster.
func TestACommandForANodeReachesNoClusterByAccident(t *testing.T) {
	folders := nodeFolders
	t.Cleanup(func() { nodeFolders = folders })
	nodeFolders = nil
	t.Setenv("WEIR_SOCKET_PATH", filepath.Join(t.TempDir(), "none"))
	t.Setenv("KUBECONFIG", kubeconfigOf(t, func(_ http.ResponseWriter, r *http.Request) { t.Errorf("the cluster was asked for %s", r.URL) }))

	for args, want := range map[string]string{
		"endpoint list":                          "for a cluster, give --live",
		"endpoint list --node n1":                "add --live",
		"endpoint list --live --socket none":     "give only one of them",
		"config set deny-response drop --live":   "changes one node; give --node NAME",
		"endpoint audit 1 on --live":             "changes one node",
		"endpoint enforcement 1 never --live":    "changes one node",
		"endpoint quiet 1 on --context test":     "changes one node",
		"fqdn clean --live --node=":              "changes one node",
		"log level debug --live":                 "changes one node",
		"policy apply - --live":                  "changes one node",
		"policy delete NetworkPolicy a/b --live": "changes one node",
		"source accept kubernetes --live":        "changes one node",
		"monitor --live":                         "weir observe --live --follow",
		"bpf ct --live --node n1":                "kubectl -n kube-system exec POD -- weir bpf ",
	} {
		code, _, errOut := runWeir(t, strings.Fields(args)...)
		require.Equal(t, exitFailed, code, args)
		require.Contains(t, errOut, want, args)
	}
}
