package install

import (
	"bufio"
	"fmt"
	"os"
	"os/exec"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/bpf"
	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/test/box"
)

func TestANodeWithoutABPFFSGetsOneThatOutlivesThePod(t *testing.T) {
	testutils.Kernel(t, testutils.Tool("runc"), testutils.Tool("unshare"))
	// The node is a mount namespace in which an empty folder hides this machine's bpffs.
	node := exec.CommandContext(t.Context(), "unshare", "--mount", "--propagation=private", "sh", "-ec",
		"mount -t tmpfs tmpfs /sys/fs/bpf; mount --make-rshared /; echo; exec sleep 600")
	ready, err := node.StdoutPipe()
	require.NoError(t, err)
	require.NoError(t, node.Start())
	t.Cleanup(func() { _ = node.Wait() }) // the context has killed it
	_, err = bufio.NewReader(ready).ReadByte()
	require.NoError(t, err)
	folder := fmt.Sprintf("/proc/%d/root%s", node.Process.Pid, bpf.DefaultFS)
	require.Error(t, bpf.CheckFS(folder))

	r := box.Runtime{Dir: t.TempDir(), Enter: []string{"nsenter", "--mount", fmt.Sprint("--target=", node.Process.Pid)}, Paths: map[string]string{bpf.DefaultFS: bpf.DefaultFS}}
	r.Load(t)
	require.NoError(t, r.Start(t, "weir", "mount-bpffs").Wait())
	require.NoError(t, bpf.CheckFS(folder))
	require.NoError(t, os.Mkdir(folder+"/pins", 0o700))
	require.NoError(t, r.Start(t, "weir", "mount-bpffs").Wait())
	require.DirExists(t, folder+"/pins", "the next pod must not mount over them")
}
