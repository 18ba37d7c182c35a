package lab

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/cilium/ebpf"
	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/testutils"
)

// pinnedMap makes a map, and keeps it open until the test ends.
func pinnedMap(t *testing.T, dir, name string) *ebpf.Map {
	m, err := ebpf.NewMap(&ebpf.MapSpec{Name: name, Type: ebpf.Array, KeySize: 4, ValueSize: 4, MaxEntries: 1})
	require.NoError(t, err)
	t.Cleanup(func() { _ = m.Close() })

	require.NoError(t, os.MkdirAll(dir, 0o755))
	require.NoError(t, m.Pin(filepath.Join(dir, name)))
	return m
}

// sleeperIn starts a process in a namespace, and returns its id and the function that ends it.
func sleeperIn(t *testing.T, ns Netns) (pid int, stop func()) {
	sleeper := exec.CommandContext(t.Context(), "sleep", "600")
	require.NoError(t, ns.Do(sleeper.Start))

	stop = func() {
		_ = sleeper.Process.Kill()
		_ = sleeper.Wait()
	}
	t.Cleanup(stop)
	return sleeper.Process.Pid, stop
}

func TestOnlyALabsOwnObjectsAreLeftOver(t *testing.T) {
	env := testutils.Kernel(t)
	newLab := func(name string) *Lab {
		l, err := create(Config{Dir: filepath.Join(t.TempDir(), name), BPFRoot: filepath.Join(env.BPFRoot, name)})
		require.NoError(t, err)
		_, err = NewNetns(string(l.Node()))
		require.NoError(t, err)
		t.Cleanup(func() { require.NoError(t, l.Down(context.Background())) })
		return l
	}
	ended, cancel := context.WithCancel(t.Context())
	cancel()

	l, other := newLab("own"), newLab("other")
	held := pinnedMap(t, filepath.Join(l.Record.BPFRoot, "maps"), "held")
	pid, stop := sleeperIn(t, l.Node())
	pinnedMap(t, other.Record.BPFRoot, "earlier")
	sleeperIn(t, other.Node())

	footprint, err := l.Footprint()
	require.NoError(t, err)
	info, err := held.Info()
	require.NoError(t, err)
	id, _ := info.ID()
	directories := []string{"the directory " + l.dir, "the directory " + l.Record.BPFRoot}
	strays := []string{fmt.Sprintf("the process %d (sleep)", pid), fmt.Sprintf("the BPF map %d (held)", id)}
	require.Equal(t, append(directories, strays...), footprint.LeftOver(ended))

	pinnedMap(t, other.Record.BPFRoot, "later")
	sleeperIn(t, other.Node())
	require.NoError(t, l.Down(t.Context()))
	require.Equal(t, strays, footprint.LeftOver(ended))

	stop()
	require.NoError(t, held.Close())
	patient, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	require.Empty(t, footprint.LeftOver(patient))
}

func TestAProcessInTheNamespaceOfTheProxyBelongsToTheLab(t *testing.T) {
	env := testutils.Kernel(t)
	l, err := create(Config{Dir: filepath.Join(t.TempDir(), "own"), BPFRoot: filepath.Join(env.BPFRoot, "own")})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, l.Down(context.Background())) })

	require.NoError(t, os.MkdirAll(filepath.Join(l.dir, "run"), 0o755))
	ofProxy, err := NewNetns(filepath.Join(l.dir, "run", "proxy.netns"))
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, ofProxy.Remove()) })
	pid, _ := sleeperIn(t, ofProxy)

	footprint, err := l.Footprint()
	require.NoError(t, err)
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	require.Contains(t, footprint.LeftOver(ended), fmt.Sprintf("the process %d (sleep)", pid))
}
