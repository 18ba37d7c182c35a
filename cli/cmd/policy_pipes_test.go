package cmd

import (
	"fmt"
	"os"
	"testing"

	"github.com/stretchr/testify/require"
)

// pipeOf returns a path like that of <(echo TEXT) in a shell.
func pipeOf(t *testing.T, text string) string {
	t.Helper()
	r, w, err := os.Pipe()
	require.NoError(t, err)
	t.Cleanup(func() { r.Close() })
	_, err = w.WriteString(text)
	require.NoError(t, err)
	require.NoError(t, w.Close())
	return fmt.Sprint("/dev/fd/", r.Fd())
}

func TestPipesOfTheShellAreReadLikeTheStandardInput(t *testing.T) {
	const old, now = renderedApps, renderedApps + renderedRules
	code, out, errOut := runWeir(t, "policy", "diff", pipeOf(t, old), pipeOf(t, now))
	require.Equal(t, exitNo, code, errOut)
	require.Contains(t, out, "allow becomes deny")

	code, out, errOut = runWeir(t, "policy", "ci", pipeOf(t, old), pipeOf(t, now)) // reads HEAD three times
	require.Equal(t, exitOK, code, out+errOut)
	require.Contains(t, out, "1 expectation passed")

	code, out, errOut = runWeir(t, "policy", "test", pipeOf(t, now))
	require.Equal(t, exitOK, code, out+errOut)

	code, _, errOut = runWeir(t, "policy", "diff", pipeOf(t, ""), pipeOf(t, now))
	require.Equal(t, exitFailed, code)
	require.Contains(t, errOut, "is empty; check the command that writes into the pipe")
}
