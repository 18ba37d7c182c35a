//go:build linux

package socket

import (
	"fmt"
	"os"
	"runtime"
	"slices"

	"golang.org/x/sys/unix"
)

// needed are the capabilities for transparent and raw sockets, for ports below 1024, for pinned maps,
// and for directories below one of another user.
var needed = []uintptr{unix.CAP_NET_ADMIN, unix.CAP_NET_RAW, unix.CAP_NET_BIND_SERVICE, unix.CAP_BPF, unix.CAP_DAC_OVERRIDE}

// Enter runs this program again with args, in the network namespace at path and with only the
// capabilities that the proxy needs. The pid stays. Enter returns only on failure.
//
// Namespace and capabilities belong to a thread; execve makes that thread the only one.
func Enter(path string, args []string) error {
	program, err := os.Executable()
	if err != nil {
		return err
	}
	ns, err := os.Open(path)
	if err != nil {
		return err
	}
	defer ns.Close()
	runtime.LockOSThread()
	if err := unix.Setns(int(ns.Fd()), unix.CLONE_NEWNET); err != nil {
		return fmt.Errorf("enter the network namespace %s: %w; it must be mounted, and the proxy needs CAP_SYS_ADMIN", path, err)
	}
	for c := range uintptr(64) {
		if slices.Contains(needed, c) {
			continue
		}
		if err := unix.Prctl(unix.PR_CAPBSET_DROP, c, 0, 0, 0); err != nil && err != unix.EINVAL {
			return fmt.Errorf("drop capability %d: %w; the proxy needs CAP_SETPCAP for that", c, err)
		}
	}
	// A process of root regains its inheritable capabilities at execve.
	header, sets := unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}, [2]unix.CapUserData{}
	if err = unix.Capget(&header, &sets[0]); err == nil {
		sets[0].Inheritable, sets[1].Inheritable = 0, 0
		err = unix.Capset(&header, &sets[0])
	}
	if err != nil {
		return fmt.Errorf("drop the inheritable capabilities: %w", err)
	}
	return fmt.Errorf("run %s again: %w", program, unix.Exec(program, append([]string{program}, args...), os.Environ()))
}

// IsNetns reports whether a namespace is mounted at path.
func IsNetns(path string) bool {
	var fs unix.Statfs_t
	return unix.Statfs(path, &fs) == nil && fs.Type == unix.NSFS_MAGIC
}
