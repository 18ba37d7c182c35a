//go:build linux

package socket

import (
	"errors"
	"fmt"
	"net"
	"os"

	"golang.org/x/sys/unix"
)

// Send gives copies of sockets to the process at the other end of c.
func Send(c *net.UnixConn, sockets []Socket) error { return sendWith(c, sockets, nil) }

// sendWith holds each descriptor, so that its number cannot get another socket meanwhile.
func sendWith(c *net.UnixConn, sockets []Socket, fds []int) error {
	if len(sockets) > 0 {
		return WithFD(sockets[0], func(fd int) error { return sendWith(c, sockets[1:], append(fds, fd)) })
	}
	_, _, err := c.WriteMsgUnix([]byte{'\n'}, unix.UnixRights(fds...), nil)
	return err
}

// Receive returns the listeners, connections and UDP sockets of one Send, in their order.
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
	var failure error
	for _, fd := range fds {
		file := os.NewFile(uintptr(fd), "socket")
		var s any
		if kind, _ := unix.GetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_TYPE); kind == unix.SOCK_DGRAM {
			s, err = net.FilePacketConn(file)
		} else if listens, _ := unix.GetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_ACCEPTCONN); listens == 0 {
			s, err = net.FileConn(file)
		} else {
			s, err = net.FileListener(file)
		}
		if file.Close(); err != nil {
			failure = fmt.Errorf("use a received socket: %w", err)
		} else {
			sockets = append(sockets, s.(Socket))
		}
	}
	if failure == nil {
		return sockets, nil
	}
	for _, s := range sockets { // a copy would keep the connection open
		s.Close()
	}
	return nil, failure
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
