package box

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/pkg/testutils/testmode"
)

// Versions that nodes are upgraded from.
const (
	FirstVersion = "c41cb37" // the first one that was used
	LastLayout1  = "6aa2fde" // the last one whose maps had layout 1
	LastLayout2  = "b6046f6"
)

// Releases returns the released commits, oldest first.
func Releases(t testing.TB) (commits []string) {
	t.Helper()
	path := filepath.Join(checkout(), "test", "compat", "releases.txt")
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(text)) {
		if words := strings.Fields(line); len(words) > 0 && !strings.HasPrefix(words[0], "#") {
			commits = append(commits, words[0])
		}
	}
	if len(commits) == 0 {
		t.Fatalf("%s names no release", path)
	}
	return commits
}

// LastRelease returns the commit of the newest release, beside whose programs the tree must work.
func LastRelease(t testing.TB) string {
	t.Helper()
	releases := Releases(t)
	return releases[len(releases)-1]
}

func checkout() string {
	_, self, _, _ := runtime.Caller(0)
	return filepath.Join(filepath.Dir(self), "..", "..")
}

// lockFormer locks build/former/NAME, so that only one of several tests makes it.
func lockFormer(t testing.TB, name string) (dir string, unlock func()) {
	t.Helper()
	testutils.Needs(t) // no unit test
	dir = filepath.Join(checkout(), "build", "former", name)
	if err := os.MkdirAll(filepath.Dir(dir), 0o755); err != nil {
		t.Fatal(err)
	}
	lock, err := os.Create(dir + ".lock")
	if err != nil {
		t.Fatal(err)
	}
	if err := unix.Flock(int(lock.Fd()), unix.LOCK_EX); err != nil {
		t.Fatal(err)
	}
	return dir, func() { _ = lock.Close() }
}

// runScript runs a script in a folder, with the arguments as $1, $2 and so on.
func runScript(t testing.TB, dir, script string, args ...string) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), "bash", append([]string{"-eo", "pipefail", "-c", script, "bash"}, args...)...)
	cmd.Dir = dir
	// The thread of a kernel test is in a namespace from which Go cannot download modules.
	var otherThread sync.WaitGroup
	var out []byte
	var err error
	otherThread.Go(func() { out, err = cmd.CombinedOutput() })
	otherThread.Wait()
	if err != nil {
		t.Fatalf("%s %q: %v\n%s", script, args, err, out)
	}
}

// FormerSource extracts the tree of a commit from the repository's history, once:
// build/former/COMMIT.src keeps it. All tests share the folder, so none may change it.
func FormerSource(t testing.TB, commit string) string {
	t.Helper()
	dir, unlock := lockFormer(t, commit+".src")
	defer unlock()
	if _, err := os.Stat(dir); err == nil {
		return dir
	}
	if out, err := exec.CommandContext(t.Context(), "git", "-C", checkout(), "cat-file", "-e", commit+"^{commit}").CombinedOutput(); err != nil {
		t.Fatalf("this clone has no commit %s, from which the upgrade is tried: %v %s; fetch it with: git fetch --unshallow", commit, err, out)
	}

	runScript(t, checkout(), `rm -rf "$2.tmp"; mkdir "$2.tmp"; git archive "$1" | tar -x -C "$2.tmp"`, commit, dir)
	if commit == LastRelease(t) {
		shareBaseLibraries(t, dir+".tmp")
	}
	if err := os.Rename(dir+".tmp", dir); err != nil {
		t.Fatal(err)
	}
	return dir
}

// shareBaseLibraries gives a former tree this tree's versions of golang.org/x and genproto, whose interfaces are stable.
// gRPC and the Kubernetes client import them, and would otherwise be compiled a second time.
func shareBaseLibraries(t testing.TB, source string) {
	t.Helper()
	runScript(t, source, `base() { awk '$1 ~ /^(golang.org\/x|google.golang.org\/genproto)\// { print $1, $2 }' "$1" | sort; }
		join <(base go.mod) <(base "$1/go.mod") | awk '$2 != $3 { print $1 "@" $3 }' | xargs -r go get`, checkout())
}

// FormerBinaries builds agent, plugin and proxy of a former version, and for a release also
// real/weir, once: build/former/COMMIT keeps them. The agent is behind a
// script that takes the flag out of its arguments that the first version does not know.
func FormerBinaries(t *testing.T, commit string) (dir string) { return BuildFormer(t, commit) }

// FormerOperator builds the operator of a release, once, and returns its path.
func FormerOperator(t testing.TB, commit string) string {
	t.Helper()
	program, unlock := lockFormer(t, commit+".operator")
	defer unlock()
	if _, err := os.Stat(program); err != nil {
		runScript(t, FormerSource(t, commit), `go build "$2" -ldflags=-w -buildvcs=false -o "$1" ./operator`, program, testmode.FormerBuildFlag)
	}
	return program
}

// BuildFormer is FormerBinaries for benchmarks too.
func BuildFormer(t testing.TB, commit string) (dir string) {
	t.Helper()
	name, flag := commit, testmode.FormerBuildFlag
	if _, measures := t.(*testing.B); measures { // so it needs the usual flags
		name, flag = commit+".bench", "-gcflags="
	}
	dir, unlock := lockFormer(t, name)
	defer unlock()
	if _, err := os.Stat(filepath.Join(dir, "weir-agent")); err == nil {
		return dir
	}
	source := FormerSource(t, commit)
	// Without -buildvcs=false, Go would stamp the commit of the checkout around the folder.
	runScript(t, source, `go run "$2" ./pkg/datapath/loader/builtin >/dev/null
		rm -rf "$1"; mkdir -p "$1/real"
		go build "$2" -ldflags=-w -buildvcs=false -o "$1/real/weir-agent" ./daemon
		CGO_ENABLED=0 go build "$2" -ldflags=-w -buildvcs=false -o "$1/weir-cni" ./plugins/weir-cni
		[ ! -d proxy ] || go build "$2" -ldflags=-w -buildvcs=false -o "$1/real/weir-proxy" ./proxy`, dir, flag)
	if slices.Contains(Releases(t), commit) {
		runScript(t, source, `main=./cmd/weir; [ ! -f cli/main.go ] || main=./cli
			go build "$2" -ldflags=-w -buildvcs=false -o "$1/real/weir" $main`, dir, flag)
	}
	unknown := ""
	if strings.HasPrefix(commit, FirstVersion) {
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
