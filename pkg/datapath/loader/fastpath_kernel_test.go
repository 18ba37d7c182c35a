package loader

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/cilium/ebpf"
	"github.com/cilium/ebpf/asm"
	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/bpf"
	"github.com/weirnet/weir/pkg/testutils"
)

// pinLoop pins a shape whose bodies all refer to their own program array, as the fast path does.
func pinLoop(t *testing.T, root bpf.Root) (dir string) {
	dir = root.Shape("former")
	require.NoError(t, os.MkdirAll(dir, 0o700))
	t.Cleanup(func() { os.RemoveAll(root.Shapes()) })
	calls, err := ebpf.NewMap(&ebpf.MapSpec{Type: ebpf.ProgramArray, KeySize: 4, ValueSize: 4, MaxEntries: uint32(len(pod.Hooks))})
	require.NoError(t, err)
	defer calls.Close()
	require.NoError(t, calls.Pin(filepath.Join(dir, callsPin)))
	for slot, hook := range pod.Hooks {
		body, err := ebpf.NewProgram(&ebpf.ProgramSpec{Type: ebpf.SchedCLS, License: "GPL", Instructions: asm.Instructions{
			asm.LoadMapPtr(asm.R2, calls.FD()), asm.Mov.Imm(asm.R0, 0), asm.Return(),
		}})
		require.NoError(t, err)
		defer body.Close()
		require.NoError(t, calls.Put(uint32(slot), body))
		require.NoError(t, body.Pin(filepath.Join(dir, hook.Name)))
	}
	return dir
}

// An agent may die after it has removed only some pins of a shape.
func TestAnArrayThatOnlyItsOwnBodiesUseIsReleased(t *testing.T) {
	root := bpf.Root{Path: testutils.Kernel(t).BPFRoot}
	require.NoError(t, os.Remove(filepath.Join(pinLoop(t, root), "fast4")))
	l := &Loader{cfg: Config{Root: root, StateDir: t.TempDir()}}
	released, err := l.ReleaseRetired(t.Context())
	require.NoError(t, err)
	require.Equal(t, 1, released)
}
