package docs

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/cli/cmd"
)

// TestMain lets the test binary act as weir, so that pages without root need no "make build".
func TestMain(m *testing.M) {
	if filepath.Base(os.Args[0]) == "weir" {
		os.Exit(cmd.Execute(os.Args[1:], os.Stdout, os.Stderr))
	}
	os.Exit(m.Run())
}

// shell says how the commands of a page are run.
type shell struct {
	bin     string   // the folder of weir
	sandbox []string // a command that runs its arguments apart from the machine; without it, blocks for root are left out
}

func userShell(t *testing.T) shell {
	t.Helper()
	self, err := os.Executable()
	require.NoError(t, err)
	s := shell{bin: t.TempDir()}
	require.NoError(t, os.Symlink(self, filepath.Join(s.bin, "weir")))
	return s
}

func (s shell) runs(b block) bool { return b.isCommands() && (s.sandbox != nil || !b.needsRoot()) }

var continued = regexp.MustCompile(`(\\|\||&&)\n$`)

// script makes one script of a page. It checks the exit code of every command, and writes
// the output of each block to $OUTPUTS/LINE.
func (s shell) script(p page) string {
	var out strings.Builder
	out.WriteString("set -o pipefail; exec 3>&1\n")
	for _, b := range p.blocks {
		if b.isFile() {
			fmt.Fprintf(&out, "mkdir -p %q; cat >%q <<'END OF BLOCK'\n%sEND OF BLOCK\n", filepath.Dir(b.use), b.use, b.text)
		}
		if !s.runs(b) {
			continue
		}
		fmt.Fprintf(&out, "output=$OUTPUTS/%d; exec >\"$output\" 2>&1\n", b.line)
		for i, line := range slices.Collect(strings.Lines(b.text)) {
			out.WriteString(line)
			if !continued.MatchString(line) {
				want := append(found(`#.*\(exit (\d+)\)\n`, line), "0")[0]
				fmt.Fprintf(&out, `code=$?; [ $code = %s ] || { echo "%s:%d: exit code $code, want %[1]s"; cat "$output"; exit 1; } >&3`+"\n", want, p.name, b.line+1+i)
			}
		}
	}
	return out.String()
}

// run runs a page in a new folder with a copy of examples/, and returns the first failure.
func (s shell) run(t *testing.T, p page) error {
	t.Helper()
	dir, outputs := t.TempDir(), t.TempDir()
	require.NoError(t, os.CopyFS(filepath.Join(dir, "examples"), os.DirFS(filepath.Join(top, "examples"))))
	require.NoError(t, os.Symlink(s.bin, filepath.Join(dir, "bin")))
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	args := slices.Concat(s.sandbox, []string{"bash", "-c", s.script(p)})
	c := exec.CommandContext(ctx, args[0], args[1:]...)
	c.Dir, c.WaitDelay = dir, time.Minute
	c.Env = []string{"PATH=" + s.bin + ":" + os.Getenv("PATH"), "HOME=" + dir, "OUTPUTS=" + outputs}
	if out, err := c.CombinedOutput(); err != nil {
		return fmt.Errorf("%w: %s", err, out)
	}
	for i, b := range p.blocks {
		if i == 0 || !b.isOutput() || !s.runs(p.blocks[i-1]) {
			continue
		}
		printed, err := os.ReadFile(filepath.Join(outputs, strconv.Itoa(p.blocks[i-1].line)))
		require.NoError(t, err)
		if !shows(string(printed), b.text) {
			return fmt.Errorf("%s:%d: the commands printed something else:\n%s", p.name, b.line, printed)
		}
	}
	return nil
}

// varying is what differs between two runs of a command.
var varying = regexp.MustCompile(strings.Join([]string{
	`\w{3} +\d+ \d\d:\d\d:\d\d\.\d+`, // the time of a flow
	`\d+ times, last at [\d :-]+`,
	`\b(\d+m)?\d+s +`,     // a duration in a table
	`[\d.]+:51870 .*`,     // the counters behind a WireGuard endpoint
	`[\d.]*:\d{5}\b`,      // a client's end
	`\(/\S*/examples/`,    // the folder of the clone
	`id: \d+|curl/[\d.]+`, // of dig and curl
}, "|"))

// shows reports whether the lines of want follow each other in printed. A line "..." stands for any lines.
func shows(printed, want string) bool {
	printed = varying.ReplaceAllString(printed, "*")
	want = varying.ReplaceAllString(want, "*")
	pattern := strings.NewReplacer("\n"+`\.\.\.`+"\n", ` *\n(?:.*\n)?`, "\n", ` *\n`).Replace(regexp.QuoteMeta(want))
	return regexp.MustCompile(`(?ms)^` + pattern).MatchString(printed)
}

func TestCommandsOfThePages(t *testing.T) {
	s := userShell(t)
	for _, p := range pages(t) {
		if slices.ContainsFunc(p.blocks, s.runs) {
			t.Run(p.name, func(t *testing.T) { require.NoError(t, s.run(t, p)) })
		}
	}
}

// These commands need a cluster, so only their names and flags are checked.
func TestTheCommandsOfTheGuideToEnforcementExist(t *testing.T) {
	for _, b := range readPage(t, "docs/enforcement.md").blocks {
		if b.isCommands() { // these blocks run
			continue
		}
		for _, command := range found(`(?m)^weir (.*)`, b.text) {
			var out strings.Builder
			words := strings.Fields(command)
			require.Zero(t, cmd.Execute(append(words, "--help"), &out, &out), "%s: %s", command, &out)
			require.Contains(t, out.String(), "weir "+words[0]+" "+words[1])
		}
	}
}

func TestWrongCommandsAndOutputsAreFound(t *testing.T) {
	s := userShell(t)
	for commands, want := range map[string]string{
		"true\nweir policy tabel":                   "page:3: exit code 2, want 0",
		"false && true\ntrue":                       "page:2: exit code 1, want 0",
		"false |\n cat":                             "page:3: exit code 1, want 0",
		"true # (exit 1)":                           "page:2: exit code 0, want 1",
		"seq 3\n```\n```text output\n1\n3":          "page:4: the commands printed something else",
		"seq 3\n```\n```text output\n3\n...\n1":     "page:4: the commands printed something else",
		"echo disallow\n```\n```text output\nallow": "page:4: the commands printed something else",
	} {
		assert.ErrorContains(t, s.run(t, newPage(t, "page", "```sh\n"+commands+"\n```\n")), want)
	}
}

func TestThePolicyTestOfTheTestingPageCanFail(t *testing.T) {
	p := readPage(t, "docs/testing.md")
	p = newPage(t, p.name, strings.Replace(p.text, ", except: [198.51.100.128/25]", "", 1))
	require.ErrorContains(t, userShell(t).run(t, p), "hole -> web:https must be denied")
}
