package cmd

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/testutils/testmode"
)

// TestWholeAnswers plays the transcripts of testdata/answers, whose README describes the format.
func TestWholeAnswers(t *testing.T) {
	paths, err := filepath.Glob("testdata/answers/*.txt")
	require.NoError(t, err)
	require.NotEmpty(t, paths)

	for _, path := range paths {
		t.Run(strings.TrimSuffix(filepath.Base(path), ".txt"), func(t *testing.T) {
			recorded, err := os.ReadFile(path)
			require.NoError(t, err)

			cases := strings.Split(string(recorded), "\n## ")
			shared := cases[0]
			for i, want := range cases[1:] {
				title, _, _ := strings.Cut(want, "\n")
				t.Run(title, func(t *testing.T) {
					cases[i+1] = playTranscript(t, shared, want)
					if !*updateWrongInputs {
						require.Equal(t, want, cases[i+1], "if the new answer is right: go test ./cli/cmd -run WholeAnswers -update")
					}
				})
			}

			if *updateWrongInputs {
				require.NoError(t, os.WriteFile(path, []byte(strings.Join(cases, "\n## ")), 0o644))
			}
		})
	}
}

// playTranscript runs the steps of one case in a new directory, and returns its text with the present answers.
func playTranscript(t *testing.T, shared, recorded string) string {
	project, err := filepath.Abs("../..")
	require.NoError(t, err)
	t.Setenv("NO_COLOR", "1")
	inFolderOf(t, filesOfCase(shared+"\n"+recorded))
	for line := range strings.Lines(shared) {
		prepareFiles(t, project, line)
	}

	var played strings.Builder
	for line := range strings.Lines(recorded) {
		if strings.HasPrefix(line, "  >") || strings.HasPrefix(line, "exit ") {
			continue
		}
		played.WriteString(line)
		prepareFiles(t, project, line)

		var out string
		var code int
		if args, ok := strings.CutPrefix(line, "$ weir "); ok {
			out, code = onScreen(t, args)
			assert.Empty(t, testmode.HardToRead(out), "even -update cannot record these lines of weir %s", args)
		} else if args, ok := strings.CutPrefix(line, "piped $ weir "); ok {
			out, code = pipeInto(t, os.DevNull, args)
		} else {
			continue
		}

		for printed := range strings.Lines(out) {
			played.WriteString(strings.TrimRight("  > "+printed, " \n") + "\n")
		}
		fmt.Fprintln(&played, "exit", code)
	}
	return played.String()
}

// onScreen runs weir on a terminal of 100 columns, and returns the screen and the exit code.
func onScreen(t *testing.T, args string) (screen string, code int) {
	screen = testmode.Screen(t, 100, func(terminal *os.File) { code = Execute(strings.Fields(args), terminal, terminal) })
	return screen, code
}

func TestOnlyATerminalThatWantsThemGetsColours(t *testing.T) {
	const table = "policy table ../../examples/shop"
	t.Setenv("TERM", "xterm")
	t.Setenv("NO_COLOR", "")

	painted, _ := onScreen(t, table)
	require.Contains(t, painted, "\x1b[31mI\x1b[0m", "denied is red")
	require.Contains(t, painted, "\x1b[1;32m.\x1b[0m", "allowed is green")
	piped, _ := pipeInto(t, os.DevNull, table)
	require.NotContains(t, piped, "\x1b")

	want := regexp.MustCompile("\x1b\\[[0-9;]+m").ReplaceAllString(painted, "")
	for name, value := range map[string]string{"NO_COLOR": "1", "TERM": "dumb"} {
		t.Run(name, func(t *testing.T) {
			t.Setenv(name, value)
			plain, _ := onScreen(t, table)
			require.Equal(t, want, plain)
		})
	}
}

// prepareFiles does the step of a line that begins with "copy" or "replace".
func prepareFiles(t *testing.T, project, line string) {
	var path, from, to string
	switch verb, _, _ := strings.Cut(line, " "); verb {
	case "copy":
		_, err := fmt.Sscanf(line, "copy %s to %s", &from, &to)
		require.NoError(t, err, line)
		require.NoError(t, os.CopyFS(to, os.DirFS(filepath.Join(project, from))))

	case "replace":
		_, err := fmt.Sscanf(line, "replace %q by %q in %s", &from, &to, &path)
		require.NoError(t, err, line)
		text, err := os.ReadFile(path)
		require.NoError(t, err)
		require.Contains(t, string(text), from)
		require.NoError(t, os.WriteFile(path, []byte(strings.ReplaceAll(string(text), from, to)), 0o600))
	}
}
