package box

import (
	"context"
	"os/exec"
	"slices"
	"testing"

	"github.com/weirnet/weir/cli/lab"
	"github.com/weirnet/weir/test/kube/apiserver"
)

// Must runs a command that must succeed, and returns both of its outputs.
func Must(t testing.TB, cmd *exec.Cmd) string {
	t.Helper()
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v\n%s", cmd, err, out)
	}
	return string(out)
}

// OutputIn runs a command in a network namespace, and returns both of its outputs, also if it fails.
func OutputIn(ns lab.Netns, cmd *exec.Cmd) (string, error) {
	var out []byte
	err := ns.Do(func() (err error) {
		out, err = cmd.CombinedOutput()
		return err
	})
	return string(out), err
}

// CommandIn returns a command that enters the network namespace at a path by itself, so any goroutine may start it.
func CommandIn[Path ~string](ctx context.Context, netns Path, program string, args ...string) *exec.Cmd {
	return exec.CommandContext(ctx, "nsenter", slices.Concat([]string{"--net=" + string(netns), program}, args)...)
}

// Daemon starts a program in the network namespace at a path, and appends its output to the file log.
// The program outlives the test's context, so the cleanups that are registered later can still use it.
func Daemon[Path ~string](t testing.TB, netns Path, log, program string, args ...string) *apiserver.Process {
	t.Helper()
	return apiserver.Run(t, CommandIn(context.Background(), netns, program, args...), log)
}

// Weir runs the CLI against the box's agent, and returns both of its outputs and the exit code.
func (b *Box) Weir(t testing.TB, args ...string) (out string, code int) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), Binary(t, "weir"), slices.Concat([]string{"--socket", b.Socket()}, args)...)
	text, _ := cmd.CombinedOutput() // the exit code tells of a failure
	return string(text), cmd.ProcessState.ExitCode()
}
