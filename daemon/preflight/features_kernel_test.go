package preflight

import (
	"os"
	"path/filepath"
	"runtime"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/weirnet/weir/pkg/health"
	"github.com/weirnet/weir/pkg/testutils"
)

func TestAKernelWithBackportsPassesWhateverItsNumber(t *testing.T) {
	testutils.Kernel(t)
	const release = "5.14.0-570.el9.x86_64"
	file := filepath.Join(t.TempDir(), "osrelease")
	require.NoError(t, os.WriteFile(file, []byte(release+"\n"), 0o600))
	runtime.LockOSThread() // for good: the thread and its mounts end with the test
	require.NoError(t, unix.Unshare(unix.CLONE_NEWNS))
	require.NoError(t, unix.Mount("", "/", "", unix.MS_REC|unix.MS_PRIVATE, ""))
	require.NoError(t, unix.Mount(file, "/proc/sys/kernel/osrelease", "", unix.MS_BIND, ""))

	var r Result
	require.NoError(t, kernel(t.Context(), &r))
	require.Contains(t, r.Seen, release)
	require.Equal(t, kernelLimits(), r.Problems)
}

func TestARefusalNamesWhatTheKernelLacks(t *testing.T) {
	var r Result
	refuseMissing(&r, "5.15.0", []string{"bpf_set_retval", "outer source addresses"})
	require.Len(t, r.Problems, 1)
	require.Equal(t, health.BreaksPods, r.Problems[0].Breaks)
	require.Equal(t, "Linux 5.15.0 lacks bpf_set_retval, outer source addresses", r.Problems[0].Text)
}

func TestTheLimitsOfAnOlderKernelAreNamedAndRefuseNothing(t *testing.T) {
	require.Empty(t, limitsOf(true, true))
	for text, limits := range map[string][]health.Warning{"host policy": limitsOf(false, true), "partial checksum": limitsOf(true, false)} {
		require.Len(t, limits, 1)
		require.Contains(t, limits[0].Text, text)
		require.Equal(t, health.BreaksNothing, limits[0].Breaks)
	}
}
