package apiserver

import (
	"cmp"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/weirnet/weir/pkg/testutils"
)

// patience is the limit of every wait. It must be enough for an overloaded machine.
const patience = 5 * time.Minute

// Program returns the path of a program that test/kube/programs.sh installs: in its cache, or else in PATH. If the
// program is in neither, Program returns the name.
func Program(name string) string {
	home, _ := os.UserCacheDir() // without a home, PATH remains
	cache := cmp.Or(os.Getenv("WEIR_KUBE_CACHE"), filepath.Join(home, "weir-kube"))
	for _, candidate := range []string{filepath.Join(cache, "bin", name), name} {
		if path, err := exec.LookPath(candidate); err == nil {
			return path
		}
	}
	return name
}

// Needs returns the programs that Start runs, and the given ones, for testutils.Kernel.
func Needs(more ...string) (needs []testutils.Need) {
	for _, name := range append([]string{"nsenter", "etcd", "kube-apiserver", "kubectl"}, more...) {
		needs = append(needs, testutils.Tool(Program(name)))
	}
	return needs
}

// Process is a program that runs in the background.
type Process struct {
	cmd   *exec.Cmd
	log   string
	ended chan struct{}
}

// Run starts cmd and appends its output to the file log. The process is killed when the test ends or crashes.
func Run(t testing.TB, cmd *exec.Cmd, log string) *Process {
	t.Helper()
	out, err := os.OpenFile(log, os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o600)
	must(t, err)
	defer out.Close()
	cmd.Stdout, cmd.Stderr = out, out
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	p := &Process{cmd: cmd, log: log, ended: make(chan struct{})}
	started := make(chan error)
	go func() {
		runtime.LockOSThread() // Pdeathsig comes when the thread ends, not the process
		defer close(p.ended)
		started <- cmd.Start()
		_ = cmd.Wait() // the log has the reason
	}()
	must(t, <-started)
	t.Cleanup(p.Kill)
	return p
}

// Kill kills the process and waits for its end. It may be called again.
func (p *Process) Kill() {
	_ = p.cmd.Process.Kill() // it may have ended
	<-p.ended
}

// Await waits until check returns nil. It fails the test if the process ends first, or after five minutes.
func (p *Process) Await(t testing.TB, check func() error) {
	t.Helper()
	limit := time.After(patience)
	for err := check(); err != nil; err = check() {
		select {
		case <-p.ended:
			t.Fatalf("%v\nthe process has ended (%s); %s", err, p.cmd.ProcessState, Tail(p.log))
		case <-limit:
			t.Fatalf("after %s: %v\n%s", patience, err, Tail(p.log))
		case <-time.After(250 * time.Millisecond):
		}
	}
}

// Tail returns the name and the last lines of a log file.
func Tail(log string) string {
	text, err := os.ReadFile(log)
	if err != nil {
		return err.Error()
	}
	lines := strings.SplitAfter(string(text), "\n")
	return "the end of " + log + ":\n" + strings.Join(lines[max(0, len(lines)-20):], "")
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// Pid returns the ID of the process.
func (p *Process) Pid() int { return p.cmd.Process.Pid }
