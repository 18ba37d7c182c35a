package box

import (
	"errors"

	"golang.org/x/sys/unix"
)

// EnlargeSockets keeps the present sockets of wireguard-go from losing packets while that process waits for a CPU.
// The program has no setting for that, and net.core.rmem_default would hold for the whole machine.
func EnlargeSockets(pid int) error {
	const descriptors = 64 // more than it has

	process, err := unix.PidfdOpen(pid, 0)
	if err != nil {
		return err
	}
	defer func() { _ = unix.Close(process) }()

	err = errors.New("no socket of wireguard-go could be reached")
	for target := range descriptors {
		fd, missing := unix.PidfdGetfd(process, target, 0)
		if missing != nil {
			continue
		}
		if unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_RCVBUFFORCE, 32<<20) == nil {
			err = nil
		}
		_ = unix.Close(fd)
	}
	return err
}
