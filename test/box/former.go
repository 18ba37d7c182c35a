package box

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"
)

// Versions that nodes are upgraded from.
const (
	FirstVersion   = "c41cb37" // the first one that was used
	LastLayout1    = "6aa2fde" // the last one whose maps had layout 1
	LastLayout2    = "b6046f6"
	FirstWithProxy = "349d320"
)

// FormerBinaries builds agent, plugin and proxy of a former version from the
// repository's history, once: build/former/COMMIT keeps them. The agent is behind a
// script that takes the flag out of its arguments that the first version does not know.
func FormerBinaries(t *testing.T, commit string) (dir string) {
	t.Helper()
	repo := filepath.Dir(filepath.Dir(Binary(t, "weir-agent")))
	dir = filepath.Join(repo, "build", "former", commit)
	if err := os.MkdirAll(filepath.Dir(dir), 0o755); err != nil {
		t.Fatal(err)
	}
	lock, err := os.Create(dir + ".lock") // of two tests only one builds
	if err != nil {
		t.Fatal(err)
	}
	defer lock.Close()
	if err := unix.Flock(int(lock.Fd()), unix.LOCK_EX); err != nil {
		t.Fatal(err)
	}
	if _, err := os.Stat(filepath.Join(dir, "weir-agent")); err == nil {
		return dir
	}
	source := t.TempDir()
	do := func(where, script string) {
		cmd := exec.CommandContext(t.Context(), "sh", "-ec", script)
		cmd.Dir = where
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("%s: %v\n%s", script, err, out)
		}
	}
	if out, err := exec.CommandContext(t.Context(), "git", "-C", repo, "cat-file", "-e", commit+"^{commit}").CombinedOutput(); err != nil {
		t.Fatalf("this clone has no commit %s, from which the upgrade is tried: %v %s; fetch it with: git fetch --unshallow", commit, err, out)
	}
	do(repo, fmt.Sprintf("git archive %s | tar -x -C '%s'", commit, source))
	do(source, fmt.Sprintf("go run ./pkg/datapath/loader/builtin >/dev/null; rm -rf '%[1]s'; mkdir -p '%[1]s/real'; go build -o '%[1]s/real/weir-agent' ./daemon; CGO_ENABLED=0 go build -o '%[1]s/weir-cni' ./plugins/weir-cni", dir))
	do(source, fmt.Sprintf("[ ! -d proxy ] || go build -o '%s/real/weir-proxy' ./proxy", dir))
	unknown := ""
	if commit == FirstVersion {
		unknown = "--data-dir"
	}
	script := fmt.Sprintf(`#!/bin/bash
args=()
while [ $# -gt 0 ]; do
	if [ "$1" = "%s" ]; then shift 2; else args+=("$1"); shift; fi
done
exec '%s/real/weir-agent' "${args[@]}"
`, unknown, dir)
	if err := os.WriteFile(filepath.Join(dir, "weir-agent"), []byte(script), 0o755); err != nil {
		t.Fatal(err)
	}
	return dir
}
