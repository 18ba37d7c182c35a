package preflight

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
)

// PortOwner names a process that listens on a TCP port in the network namespace of the
// calling thread, as "nginx (pid 12)". It returns "" if no such process is visible.
func PortOwner(port uint16) string {
	const address, state, inode, listening = 1, 3, 9, "0A" // see proc_net(5)
	sockets := map[string]bool{}
	for line := range strings.Lines(value("/proc/thread-self/net/tcp") + "\n" + value("/proc/thread-self/net/tcp6")) {
		if f := strings.Fields(line); len(f) > inode && f[state] == listening && strings.HasSuffix(f[address], fmt.Sprintf(":%04X", port)) {
			sockets["socket:["+f[inode]+"]"] = true
		}
	}
	if len(sockets) == 0 {
		return ""
	}
	files, _ := filepath.Glob("/proc/[1-9]*/fd/*")
	for _, file := range files {
		if target, _ := os.Readlink(file); sockets[target] {
			process := filepath.Dir(filepath.Dir(file))
			return fmt.Sprintf("%s (pid %s)", value(process+"/comm"), filepath.Base(process))
		}
	}
	return ""
}
