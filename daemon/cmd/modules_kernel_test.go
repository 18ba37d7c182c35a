package cmd

import (
	"bytes"
	"context"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/pkg/testutils/testmode"
	"github.com/weirnet/weir/pkg/util/startup"
)

// Every module of the agent starts and stops alone: what it takes of others is made and
// not started. Each does so in a process with a network namespace of its own, as modules
// change the settings of theirs.
func TestEachModuleStartsAlone(t *testing.T) {
	const which, bpffs = "WEIR_TEST_MODULE", "WEIR_TEST_BPF_ROOT"
	if id := os.Getenv(which); id != "" {
		startAlone(t, id, os.Getenv(bpffs))
		return
	}
	env := testutils.Kernel(t)
	for i, m := range (&Config{}).modules(held{}.root, "") {
		if i%testmode.Size(4, 1) != 0 { // most modules load the whole data plane
			continue
		}
		t.Run(m.ID, func(t *testing.T) {
			root := filepath.Join(env.BPFRoot, m.ID)
			t.Cleanup(func() { require.NoError(t, os.RemoveAll(root)) })
			cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+t.Name()[:len(t.Name())-len(m.ID)-1]+"$", "-test.v")
			cmd.Env = append(os.Environ(), which+"="+m.ID, bpffs+"="+root)
			cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET, Pdeathsig: syscall.SIGKILL}
			out, err := cmd.CombinedOutput()
			require.NoError(t, err, string(out))
			require.Contains(t, string(out), "alone: "+m.ID)
		})
	}
}

func startAlone(t *testing.T, id, root string) {
	dir := t.TempDir()
	cfg, err := Load([]string{
		"--run-dir=" + dir + "/run", "--data-dir=" + dir + "/data", "--bpf-root=" + root, "--cni-conf-dir=" + dir + "/cni", "--source-dir=" + dir,
		"--conntrack-entries=1024", "--policy-entries=1024", "--ipcache-entries=1024", "--event-buffer=65536", "--prometheus-serve-addr=0.0.0.0:9962",
	}, nil)
	require.NoError(t, err)
	require.NoError(t, prepare())
	held, err := cfg.hold()
	require.NoError(t, err)
	defer held.release()
	require.NoError(t, cfg.sizeTables(slog.Default()))
	all := cfg.modules(held.root, bootID(slog.Default()))
	for _, m := range all {
		if m.ID != id {
			continue
		}
		var out bytes.Buffer
		log := slog.New(slog.NewTextHandler(&out, nil))
		s := startup.New(log)
		h := startup.Hive(s, startup.Alone(m, all))
		require.NoError(t, h.Start(log, t.Context()))
		require.Eventually(t, func() bool { return s.Doing() == "" || len(s.Failed()) > 0 }, time.Minute, time.Millisecond, out.String)
		require.NoError(t, h.Stop(log, context.Background()))
		require.Empty(t, s.Failed(), out.String())
		t.Log("alone: " + id)
		return
	}
	t.Fatalf("no module is called %q", id)
}
