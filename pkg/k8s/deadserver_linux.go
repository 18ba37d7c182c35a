package k8s

import (
	"errors"
	"net"
	"os"

	"golang.org/x/sys/unix"
)

// limitRetransmission applies deadAfter to sent data, during which the kernel sends no keepalives.
func limitRetransmission(conn *net.TCPConn) error {
	raw, err := conn.SyscallConn()
	if err != nil {
		return err
	}

	failed := raw.Control(func(fd uintptr) {
		err = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT, int(deadAfter.Milliseconds()))
	})
	return errors.Join(failed, os.NewSyscallError("setsockopt TCP_USER_TIMEOUT", err))
}
