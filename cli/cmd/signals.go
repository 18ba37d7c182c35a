package cmd

import (
	"os/signal"
	"syscall"

	"github.com/spf13/cobra"
)

// letSignalsEnd lets SIGINT and SIGTERM end a command at once if it has nothing to
// undo. Most such commands only compute or read, and do not check a context.
func letSignalsEnd(c *cobra.Command) {
	if c.Name() == "learn" { // it must delete its opening
		return
	}
	if kernel := c.Flag("kernel"); c.HasParent() && c.Parent().Name() == "policy" && (kernel == nil || !kernel.Changed) {
		signal.Reset(syscall.SIGINT, syscall.SIGTERM)
	}
}
