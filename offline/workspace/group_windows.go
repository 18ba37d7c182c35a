package workspace

import "os/exec"

// cancelWithChildren keeps the default, which ends only the shell.
func cancelWithChildren(*exec.Cmd) {}
