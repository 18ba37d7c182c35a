package hubble

import (
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/cli/lab"
	"github.com/weirnet/weir/pkg/flow"
	"github.com/weirnet/weir/pkg/flow/server"
	"github.com/weirnet/weir/pkg/flow/transport"
	policytypes "github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/pkg/testutils/testmode"
	"github.com/weirnet/weir/test/box"
)

const editedPolicy = `apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: db
  namespace: t
spec:
  podSelector: {}
`

// withOnePolicy is an agent that has editedPolicy.
type withOnePolicy struct{ withoutPods }

func (withOnePolicy) EachPolicyText(ids []string, take func(string, string, int)) {
	for _, id := range ids {
		take(id, editedPolicy, 1)
	}
}

func (withOnePolicy) Policies() []*policytypes.Policy {
	return []*policytypes.Policy{{Resource: policytypes.Resource{Kind: "NetworkPolicy", Namespace: "t", Name: "db"}}}
}

func TestThePageOfADirectoryAndTheEditorInChromium(t *testing.T) {
	const browser = "chromium-headless-shell"
	env := testutils.Kernel(t, testutils.Tool(browser), testutils.Tool("node"), testutils.File("../../cli/ui/node_modules/playwright-core"))
	ns := lab.Netns(env.Path())

	const pod = "---\n{apiVersion: v1, kind: Pod, metadata: {name: db, namespace: t}}\n"
	shown, edited := t.TempDir(), t.TempDir()
	for _, dir := range []string{shown, edited} {
		require.NoError(t, os.WriteFile(filepath.Join(dir, "objects.yaml"), []byte(editedPolicy+pod), 0o600))
	}

	editor := serveWith(t, ns, []flow.Flow{allowed("t/web", "t/db", 80)}, func(s *server.Server) transport.Services {
		s.Agent = withOnePolicy{}
		return struct{ transport.Services }{s}
	}, "--folder", edited)
	directory := background(t, ns, "weir", "ui", shown).url()

	seeds := 6
	if testmode.Long() {
		seeds = 200
	}
	path, err := exec.LookPath(browser)
	require.NoError(t, err)
	t.Log(run(t, ns, "node", "../../cli/ui/folder.test.js", path, box.Binary(t, "weir"), shown, directory, editor.URL, strconv.Itoa(seeds)))
}
