package node

import (
	"io/fs"
	"path/filepath"
	"testing"

	"github.com/cilium/ebpf"
	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/test/box"
)

func TestMissingProgramsCauseAWarningAndARestartLoadsThem(t *testing.T) {
	env := testutils.Kernel(t)
	b, web, client, stranger := trio(t, env, "--policy-check=1h")
	notWarned(t, b, "programs-missing")
	require.NoError(t, filepath.WalkDir(env.BPFRoot, func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.Name() != "calls" {
			return err
		}
		calls, err := ebpf.LoadPinnedMap(path, nil)
		require.NoError(t, err)
		for slot := range calls.MaxEntries() {
			_ = calls.Delete(slot) // not every slot is in use
		}
		return calls.Close()
	}))
	all, _ := reaches(b, client, web, http80)
	require.False(t, all)
	warned(t, b, "programs-missing", "a program was missing")

	require.NoError(t, b.StopAgent())
	require.NoError(t, b.StartAgent())
	require.NoError(t, box.WaitReady(b.Socket()))
	b.Eventually("the client reaches the web pod again", func() bool {
		all, _ := reaches(b, client, web, http80)
		return all
	})
	expect(t, b, "after the restart", web, client, stranger)
}
