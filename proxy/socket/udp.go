//go:build linux

package socket

import (
	"context"
	"encoding/binary"
	"errors"
	"net"
	"net/netip"
	"sync"
	"unsafe"

	"golang.org/x/sys/unix"
)

// maxServers is the number of sockets that Datagrams keeps open.
const maxServers = 256

// Serve calls handle for each datagram of a listener, until the listener is closed. The bytes
// are valid only during the call.
func Serve(c *net.UDPConn, handle func(client, server netip.AddrPort, data []byte)) {
	raw, _ := c.SyscallConn() // it fails only for nil
	data := make([]byte, 1<<16)
	var client address
	var control struct { // the listener asks for this one message
		unix.Cmsghdr
		server address
	}
	header := unix.Msghdr{Name: &client[0], Iov: &unix.Iovec{Base: &data[0]}, Iovlen: 1, Control: (*byte)(unsafe.Pointer(&control))}
	header.Iov.SetLen(len(data))
	var n uintptr
	var errno unix.Errno
	receive := func(fd uintptr) bool {
		header.Namelen = uint32(len(client))
		header.SetControllen(int(unsafe.Sizeof(control)))
		n, _, errno = unix.RawSyscall(unix.SYS_RECVMSG, fd, uintptr(unsafe.Pointer(&header)), unix.MSG_DONTWAIT) // see Conn
		return errno != unix.EAGAIN
	}
	for {
		err := raw.Read(receive)
		if errors.Is(err, net.ErrClosed) {
			return
		}
		if err == nil && errno == 0 && header.Controllen > 0 && (control.Type == unix.IP_ORIGDSTADDR || control.Type == unix.IPV6_ORIGDSTADDR) {
			handle(client.addrPort(), control.server.addrPort(), data[:n])
		}
	}
}

// address is a struct sockaddr_in or sockaddr_in6.
type address [unix.SizeofSockaddrInet6]byte

func addressOf(from netip.AddrPort) (a address) {
	family, offset := uint16(unix.AF_INET6), 8
	if from.Addr().Is4() {
		family, offset = unix.AF_INET, 4
	}
	binary.NativeEndian.PutUint16(a[:], family)
	binary.BigEndian.PutUint16(a[2:], from.Port())
	copy(a[offset:], from.Addr().AsSlice())
	return a
}

func (a *address) addrPort() netip.AddrPort {
	addr := netip.AddrFrom16([16]byte(a[8:]))
	if binary.NativeEndian.Uint16(a[:]) == unix.AF_INET {
		addr = netip.AddrFrom4([4]byte(a[4:]))
	}
	return netip.AddrPortFrom(addr, binary.BigEndian.Uint16(a[2:]))
}

var buffers = sync.Pool{New: func() any { return new([1 << 16]byte) }}

// ReadEach calls handle for each datagram of a UDP socket, until the read deadline or another
// error. It holds a buffer only during the call, because thousands of sockets may wait.
func (c *Conn) ReadEach(handle func(data []byte)) error {
	var errno unix.Errno
	receive := func(fd uintptr) bool {
		buffer := buffers.Get().(*[1 << 16]byte)
		defer buffers.Put(buffer)
		var n int
		if n, errno = transfer(unix.SYS_RECVFROM, fd, buffer[:]); errno == 0 {
			handle(buffer[:n])
		}
		return errno != unix.EAGAIN
	}
	for errno == 0 {
		if err := c.raw.Read(receive); err != nil {
			return err
		}
	}
	return errno
}

func (c *Conn) sendTo(to address, data []byte) error {
	var errno unix.Errno
	err := c.raw.Write(func(fd uintptr) bool {
		_, _, errno = unix.RawSyscall6(unix.SYS_SENDTO, fd, uintptr(unsafe.Pointer(unsafe.SliceData(data))), uintptr(len(data)),
			unix.MSG_DONTWAIT, uintptr(unsafe.Pointer(&to)), uintptr(len(to)))
		return errno != unix.EAGAIN
	})
	if err == nil && errno != 0 {
		return errno
	}
	return err
}

// Datagrams sends UDP in the name of servers. The zero value is ready for use.
type Datagrams struct {
	mu      sync.Mutex
	sockets map[netip.AddrPort]*Conn
}

// Reply sends one datagram from server to client.
func (d *Datagrams) Reply(client, server netip.AddrPort, data []byte) error {
	for {
		c, err := d.socket(server)
		if err == nil {
			err = c.sendTo(addressOf(client), data)
		}
		if !errors.Is(err, net.ErrClosed) { // otherwise another server has just displaced it
			return err
		}
	}
}

func (d *Datagrams) socket(server netip.AddrPort) (*Conn, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if c := d.sockets[server]; c != nil {
		return c, nil
	}
	if d.sockets == nil || len(d.sockets) >= maxServers {
		for _, c := range d.sockets {
			c.Close()
		}
		d.sockets = map[netip.AddrPort]*Conn{}
	}
	config := net.ListenConfig{Control: enable(transparent, reuseAddress)}
	c, err := config.ListenPacket(context.Background(), "udp", server.String())
	if err != nil {
		return nil, err
	}
	d.sockets[server] = Quick(c.(*net.UDPConn))
	return d.sockets[server], nil
}
