package attach

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"
)

// NetnsCookie returns the number by which programs know the caller's network namespace.
func NetnsCookie() (cookie uint64, err error) {
	fd, err := unix.Socket(unix.AF_UNIX, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
	if err == nil {
		defer unix.Close(fd)
		cookie, err = unix.GetsockoptUint64(fd, unix.SOL_SOCKET, unix.SO_NETNS_COOKIE)
	}
	if err != nil {
		return 0, fmt.Errorf("ask for the cookie of the network namespace: %w", err)
	}
	return cookie, nil
}

// socketID is struct inet_diag_sockid. The netlink library can destroy only IPv4 sockets.
type socketID struct {
	Tuple  [40]byte
	Cookie [2]uint32
}

// AbortUDP disconnects the connected UDP sockets that have one of the cookies. The next call
// on such a socket fails.
func AbortUDP(cookies map[uint64]bool) error {
	for _, family := range []uint8{unix.AF_INET, unix.AF_INET6} {
		messages, err := diag(nl.SOCK_DIAG_BY_FAMILY, unix.NLM_F_DUMP, family, socketID{})
		if err != nil {
			return fmt.Errorf("list UDP sockets: %w", err)
		}
		for _, m := range messages {
			var socket struct { // the start of struct inet_diag_msg
				_  [4]byte
				ID socketID
			}
			if _, err := binary.Decode(m, binary.NativeEndian, &socket); err != nil {
				return fmt.Errorf("list UDP sockets: %w", err)
			}
			if !cookies[uint64(socket.ID.Cookie[1])<<32|uint64(socket.ID.Cookie[0])] {
				continue
			}
			if _, err := diag(nl.SOCK_DESTROY, unix.NLM_F_ACK, family, socket.ID); err != nil && !errors.Is(err, unix.ENOENT) {
				return fmt.Errorf("disconnect a UDP socket: %w", err)
			}
		}
	}
	return nil
}

// diag sends a struct inet_diag_req_v2 about connected UDP sockets.
func diag(command, flags int, family uint8, id socketID) ([][]byte, error) {
	head := binary.NativeEndian.AppendUint32([]byte{family, unix.IPPROTO_UDP, 0, 0}, 1<<unix.BPF_TCP_ESTABLISHED)
	body, err := binary.Append(head, binary.NativeEndian, id)
	if err != nil {
		return nil, err
	}
	request := nl.NewNetlinkRequest(command, flags)
	request.AddRawData(body)
	return request.Execute(unix.NETLINK_SOCK_DIAG, 0)
}
