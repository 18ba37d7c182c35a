package hubble

import (
	"os"
	"os/exec"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/cli/lab"
	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/test/box"
)

func TestThePageShowsWhatThePacketsGetOnTwoNodes(t *testing.T) {
	const browser = "chromium-headless-shell"
	env := testutils.Kernel(t, testutils.Tool(browser), testutils.Tool("node"), testutils.Tool("curl"), testutils.Tool("dig"),
		testutils.File("../../cli/ui/node_modules/playwright-core"))
	ns := lab.Netns(env.Path())
	weir := box.Binary(t, "weir")

	parent, err := os.MkdirTemp("/run", "weir-states-")
	require.NoError(t, err)
	t.Cleanup(func() { _ = os.RemoveAll(parent) })

	dir := parent + "/lab"
	run(t, ns, weir, "lab", "up", "../../examples/shop", "--nodes=2", "--dir", dir, "--bpffs", env.BPFRoot,
		"--agent-flag=--deny-response=reject", "--agent-flag=--conntrack-entries=8192")
	t.Cleanup(func() { // the test's context has ended by then
		require.NoError(t, ns.Do(exec.Command(weir, "lab", "down", "--dir", dir).Run))
	})

	peer := func(node string) string {
		return "--peer=" + node + "=unix://" + dir + "/nodes/" + node + "/run/hubble.sock"
	}
	background(t, ns, "weir-relay", peer("n1"), peer("n2"), "--node-timeout=1m").await("Serving flows")
	relayed := background(t, ns, "weir", "ui", "--server=127.0.0.1:4245")
	ofClientNode := background(t, ns, "weir", "ui", "--socket", dir+"/nodes/n1/run/weir.sock")

	path, err := exec.LookPath(browser)
	require.NoError(t, err)
	t.Log(run(t, ns, "node", "../../cli/ui/states.test.js", path, weir, dir, relayed.url(), ofClientNode.url()))
}
