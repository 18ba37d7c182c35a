//go:build linux

package socket

import (
	"errors"
	"fmt"
	"net"
	"os"

	"golang.org/x/sys/unix"
)

// Send gives copies of sockets to the process at the other end of c. The sockets must stay
// open during the call.
func Send(c *net.UnixConn, sockets []Socket) error {
	var fds []int
	for _, s := range sockets {
		if err := WithFD(s, func(fd int) error { fds = append(fds, fd); return nil }); err != nil {
			return err
		}
	}
	_, _, err := c.WriteMsgUnix([]byte{'\n'}, unix.UnixRights(fds...), nil)
	return err
}

// Receive returns the listeners and UDP sockets of one Send, in their order.
func Receive(c *net.UnixConn) ([]Socket, error) {
	control := make([]byte, unix.CmsgSpace(16*4))
	_, n, _, _, err := c.ReadMsgUnix(make([]byte, 1), control)
	if err != nil {
		return nil, err
	}
	messages, err := unix.ParseSocketControlMessage(control[:n])
	if err != nil || len(messages) != 1 {
		return nil, errors.New("the message has no sockets")
	}
	fds, err := unix.ParseUnixRights(&messages[0])
	if err != nil {
		return nil, err
	}
	var sockets []Socket
	for _, fd := range fds {
		file := os.NewFile(uintptr(fd), "socket")
		var s any
		if kind, _ := unix.GetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_TYPE); kind == unix.SOCK_DGRAM {
			s, err = net.FilePacketConn(file)
		} else {
			s, err = net.FileListener(file)
		}
		file.Close()
		if err != nil {
			return nil, fmt.Errorf("use a received socket: %w", err)
		}
		sockets = append(sockets, s.(Socket))
	}
	return sockets, nil
}

// SameNetns reports whether two sockets belong to one network namespace. It assumes so on a
// kernel before 5.14, which cannot tell.
func SameNetns(a, b Socket) bool {
	cookie := func(s Socket) (n uint64) {
		_ = WithFD(s, func(fd int) (err error) {
			n, err = unix.GetsockoptUint64(fd, unix.SOL_SOCKET, unix.SO_NETNS_COOKIE)
			return err
		})
		return n
	}
	return cookie(a) == cookie(b)
}
