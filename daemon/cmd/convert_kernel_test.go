package cmd

import (
	"bytes"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/testutils"
)

// Who forgets the agent's --bpf-root does not go on with maps that were not converted.
func TestConvertTellsThatThereAreNoMaps(t *testing.T) {
	env := testutils.Kernel(t)
	dir := t.TempDir()
	var out, errOut bytes.Buffer
	code := Execute([]string{"convert", "--to", "3", "--bpf-root", filepath.Join(env.BPFRoot, "node"), "--state-dir", filepath.Join(dir, "state"),
		"--run-dir", filepath.Join(dir, "run"), "--data-dir", filepath.Join(dir, "data")}, &out, &errOut)
	require.Zero(t, code, errOut.String())
	require.Contains(t, out.String(), "nothing was converted")
	require.Contains(t, out.String(), "--bpf-root")
}

func TestConvertNamesTheWayToAnEarlierLayout(t *testing.T) {
	for _, layout := range []string{"1", "2"} {
		var out, errOut bytes.Buffer
		require.Equal(t, 2, Execute([]string{"convert", "--to", layout}, &out, &errOut))
		require.Contains(t, errOut.String(), "go back to 0.7.0")
	}
}
