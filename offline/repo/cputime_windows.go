package repo

import (
	"time"

	"golang.org/x/sys/windows"
)

// cpuTime returns how long the process has computed.
func cpuTime() time.Duration {
	var created, exited, kernel, user windows.Filetime
	_ = windows.GetProcessTimes(windows.CurrentProcess(), &created, &exited, &kernel, &user) // it fails only for wrong arguments
	return (time.Duration(user.HighDateTime)<<32 | time.Duration(user.LowDateTime)) * 100
}
