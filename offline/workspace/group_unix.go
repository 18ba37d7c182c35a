//go:build unix

package workspace

import (
	"os/exec"
	"syscall"
)

// cancelWithChildren makes cmd.Cancel end the programs that the shell has started too.
func cancelWithChildren(cmd *exec.Cmd) {
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true} // without a terminal, a prompt fails at once
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
}
