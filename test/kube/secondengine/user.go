package secondengine

import (
	"context"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/test/box"
)

// patience limits each wait for the cluster.
const patience = time.Minute

// try returns the output and the exit code of a script.
func (s *scenario) try(t *testing.T, script string) (out string, code int) {
	ctx, cancel := context.WithTimeout(t.Context(), 2*patience)
	defer cancel()

	cmd := s.Command(ctx, script)
	text, _ := cmd.CombinedOutput() // the exit code tells of a failure
	return string(text), cmd.ProcessState.ExitCode()
}

// run logs the output of a script, and checks its exit code.
func (s *scenario) run(t *testing.T, want int, script string) string {
	t.Helper()
	out, code := s.try(t, script)
	t.Logf("$ %s\n%s", script, out)
	assert.Equal(t, want, code, "the exit code of %s", script)
	return out
}

// await repeats a script until its output matches, and returns the match. It returns "" if the test has failed instead.
func (s *scenario) await(t *testing.T, script, pattern string) string {
	t.Helper()
	wanted := regexp.MustCompile(pattern)

	var out string
	soon(func() bool {
		out, _ = s.try(t, script)
		return wanted.MatchString(out)
	})

	t.Logf("$ %s\n%s", script, out)
	assert.True(t, wanted.MatchString(out), "the output of %s should match %q", script, pattern)
	return wanted.FindString(out)
}

// soon repeats a check until it holds, or the patience ends.
func soon(holds func() bool) bool {
	return box.Soon(patience, 300*time.Millisecond, holds)
}

// readme returns the first command with some words in the README's steps for a running cluster.
func readme(t *testing.T, words string) string {
	text, err := os.ReadFile(box.Tree(t, "README.md"))
	require.NoError(t, err)

	_, steps, _ := strings.Cut(string(text), "test=TestTheReadmeFollowsThePageOfChainedMode")
	line := regexp.MustCompile(`(?m)^.*` + words + `.*`).FindString(steps)
	require.NotEmpty(t, line, "the README has no command with %q", words)

	command, _, _ := strings.Cut(line, "#")
	return strings.TrimSpace(command)
}
