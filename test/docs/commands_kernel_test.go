package docs

import (
	"path/filepath"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/test/box"
)

// privatePaths lets a page use the default paths of agent and lab without touching the machine's.
const privatePaths = `
mount -t tmpfs -o mode=755 tmpfs /run
mount -t bpf bpf /sys/fs/bpf
for dir in /etc /opt /var/lib; do
	mkdir -p /run/upper$dir /run/work$dir
	mount -t overlay -o lowerdir=$dir,upperdir=/run/upper$dir,workdir=/run/work$dir overlay $dir
done
ip link set lo up
exec "$@"`

func rootShell(t *testing.T) shell {
	t.Helper()
	testutils.Kernel(t, testutils.Tool("unshare"), testutils.Tool("curl"), testutils.Tool("ping"), testutils.Tool("dig"))
	// The namespaces end with the script, and with them all its processes, links and pins.
	return shell{
		bin:     filepath.Dir(box.Binary(t, "weir")),
		sandbox: []string{"unshare", "--net", "--pid", "--mount-proc", "--kill-child", "bash", "-ec", privatePaths, "sandbox"},
	}
}

func TestCommandsOfThePagesAsRoot(t *testing.T) {
	s := rootShell(t)
	for _, p := range pages(t) {
		if slices.ContainsFunc(p.blocks, block.needsRoot) {
			t.Run(p.name, func(t *testing.T) { require.NoError(t, s.run(t, p)) })
		}
	}
}

// beforeExamples provides all that the examples assume: an agent, a folder "policies", a policy to apply, and recorded flows.
const beforeExamples = `cp -r examples/shop policies
echo '{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {name: closed, namespace: test}, spec: {podSelector: {}}}' > closed.yaml
weir lab up examples/shop
export WEIR_SOCKET_PATH=/run/weir-lab/run/weir.sock
weir monitor -o json > flows.jsonl &
until [ -s flows.jsonl ]; do weir lab exec ops/console -- ping -c1 10.77.0.3; done
kill $! && wait
`

func TestExamplesOfTheHelp(t *testing.T) {
	s, p := rootShell(t), readPage(t, "docs/cli.md")
	p.blocks = slices.DeleteFunc(p.blocks, func(b block) bool { return b.use != "test="+t.Name() })
	require.NotEmpty(t, p.blocks)
	p.blocks = slices.Insert(p.blocks, 0, block{language: "sh", text: beforeExamples})
	for i := range p.blocks {
		p.blocks[i].use = "root"
	}
	require.NoError(t, s.run(t, p))
}
