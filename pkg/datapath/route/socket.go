package route

import (
	"encoding/binary"
	"errors"
	"syscall"

	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"
)

// socket makes single requests about routes. The netlink library would make a socket and a large buffer
// for each, and chooses the sequence numbers itself. The zero value is ready to use; close it afterwards.
type socket struct {
	fd     int
	buffer []byte // nil: it is not open
}

// Close frees the socket. The next request opens another.
func (s *socket) Close() {
	if s.buffer != nil {
		_ = unix.Close(s.fd) // nothing is left to write
		s.buffer = nil
	}
}

// request returns the body of the answer, which is valid until the next call, or the kernel's error.
// It never waits, because the kernel has answered when the request is written.
func (s *socket) request(r *nl.NetlinkRequest) (body []byte, err error) {
	if s.buffer == nil {
		if s.fd, err = unix.Socket(unix.AF_NETLINK, unix.SOCK_RAW|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, unix.NETLINK_ROUTE); err != nil {
			return nil, err
		}
		s.buffer = make([]byte, nl.RECEIVE_BUFFER_SIZE)
	}

	var length int
	if _, err = unix.Write(s.fd, r.Serialize()); err == nil {
		length, err = unix.Read(s.fd, s.buffer)
	}
	if err != nil {
		s.Close() // so that no later request gets this one's answer
		return nil, err
	}

	answers, err := syscall.ParseNetlinkMessage(s.buffer[:length])
	if err != nil || len(answers) == 0 {
		return nil, errors.Join(err, unix.EBADMSG)
	}
	body = answers[0].Data
	if code := int32(binary.NativeEndian.Uint32(body)); answers[0].Header.Type == unix.NLMSG_ERROR && code != 0 {
		return nil, unix.Errno(-code)
	}
	return body, nil
}
