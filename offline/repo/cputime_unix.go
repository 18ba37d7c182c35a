//go:build unix

package repo

import (
	"time"

	"golang.org/x/sys/unix"
)

// cpuTime returns how long the process has computed.
func cpuTime() time.Duration {
	var usage unix.Rusage
	_ = unix.Getrusage(unix.RUSAGE_SELF, &usage) // it fails only for wrong arguments
	return time.Duration(usage.Utime.Nano())
}
