package node

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/test/box"
)

func TestASecondAgentIsRefusedTheDataDirectory(t *testing.T) {
	env := testutils.Kernel(t)
	b := box.Start(t, box.Options{BPFRoot: env.BPFRoot})
	applyPolicy(t, b, webOnly)
	otherRoot, data := filepath.Join(env.BPFRoot, "other"), filepath.Join(b.Dir(), "data")
	args := b.Record.AgentArgs
	defer func() { b.Record.AgentArgs = args }()
	b.Record.AgentArgs = []string{"--data-dir", data, "--run-dir", filepath.Join(b.Dir(), "other"), "--bpf-root", otherRoot}
	for _, command := range [][]string{nil, {"convert", "--to", "3"}, {"cleanup"}} {
		code, out := runAgentCommand(t, b, command...)
		require.Equal(t, 1, code, out)
		require.Regexp(t, "data directory "+data+" is in use by another agent .* another --data-dir", out)
	}
	require.FileExists(t, filepath.Join(data, "policies", "NetworkPolicy_x_web.yaml"))
}

func TestANewerFileStopsAllCommandsAndOpensNothing(t *testing.T) {
	b, web, client, stranger := trio(t, testutils.Kernel(t))
	require.NoError(t, b.StopAgent())
	file := filepath.Join(b.Dir(), "data", "sources", "index.json")
	require.NoError(t, os.WriteFile(file, []byte(`{"version":2}`), 0o600))
	before := storedState(t, b)
	for _, command := range [][]string{nil, {"convert", "--to", "3"}, {"cleanup"}, {"preflight"}} {
		code, out := runAgentCommand(t, b, command...)
		require.Equal(t, 1, code, out)
		require.Contains(t, out, file)
		require.Equal(t, before, storedState(t, b))
	}
	expect(t, b, "after the refusals", web, client, stranger)
	require.NoError(t, os.Remove(file))
	restart(t, b)
}
