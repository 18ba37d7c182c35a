package loader

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/cilium/ebpf"
	"github.com/cilium/ebpf/asm"
	"github.com/cilium/ebpf/link"
	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/bpf"
	"github.com/weirnet/weir/pkg/testutils"
)

// test/machines mounts a second bpffs under real agents. Here, a descriptor holds the hidden links.
func TestOnlyOwnLinksWithoutAPinAreDetached(t *testing.T) {
	env := testutils.Kernel(t)
	boot, err := bpf.BootID()
	require.NoError(t, err)
	for name, c := range map[string]struct {
		loaderDir, boot string
		pinned          bool
		detached        int
	}{
		"hidden":                     {loaderDir: "state", boot: boot, detached: 1},
		"hidden, of a second loader": {loaderDir: "state/outside", boot: boot, detached: 1},
		"pinned":                     {loaderDir: "state", boot: boot, pinned: true},
		"of another agent":           {loaderDir: "other", boot: boot},
		"an id of an earlier boot":   {loaderDir: "state", boot: "earlier"},
	} {
		program, err := ebpf.NewProgram(&ebpf.ProgramSpec{Type: ebpf.SchedCLS, Instructions: asm.Instructions{asm.Mov.Imm(asm.R0, 0), asm.Return()}})
		require.NoError(t, err)
		defer func() { _ = program.Close() }()
		attached, err := link.AttachTCX(link.TCXOptions{Interface: 1, Program: program, Attach: ebpf.AttachTCXIngress})
		require.NoError(t, err)
		defer func() { _ = attached.Close() }()
		if c.pinned {
			require.NoError(t, attached.Pin(filepath.Join(env.BPFRoot, "link")))
		}
		id, err := programID(program)
		require.NoError(t, err)
		dir := t.TempDir()
		former := Loader{cfg: Config{StateDir: filepath.Join(dir, c.loaderDir)}}
		require.NoError(t, os.MkdirAll(former.cfg.StateDir, 0o700))
		require.NoError(t, former.writeRecord(shapeRecord{Hash: "hash", BootID: c.boot, Bodies: []uint32{id}}))

		detached, err := DetachHiddenLinks(filepath.Join(dir, "state"), bpf.Root{Path: env.BPFRoot})
		require.NoError(t, err, name)
		require.Equal(t, c.detached, detached, name)
		info, err := attached.Info()
		require.NoError(t, err)
		require.Equal(t, c.detached == 1, info.TCX().Ifindex == 0, name)
		require.NoError(t, attached.Unpin())
	}
}
