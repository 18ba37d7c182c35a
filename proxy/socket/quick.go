//go:build linux

package socket

import (
	"bufio"
	"io"
	"net"
	"os"
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"
)

// maxQuick is the longest write that bypasses the scheduler. A bulk transfer must wake the
// runtime's monitor thread, which preempts it.
const maxQuick = 4096

// Conn is a connected TCP or UDP socket whose reads and short writes bypass the scheduler. An
// ordinary system call of an idle Go process wakes the monitor thread, which costs more than
// the call itself. These calls never block, so they do not need that thread.
type Conn struct {
	net.Conn
	raw   syscall.RawConn
	ahead *bufio.Reader // made at the first read of a frame's header
	in    reader
}

// EndByReset chooses whether the closing of a socket resets its connection, also if the process dies.
// It does nothing for UDP, and for a socket that is closed.
func EndByReset(c net.Conn, resets bool) {
	seconds := -1
	if resets {
		seconds = 0
	}
	if tcp, isTCP := c.(*net.TCPConn); isTCP {
		_ = tcp.SetLinger(seconds)
	}
}

// Quick takes over a *net.TCPConn or a *net.UDPConn. Only Close ends a TCP connection in order.
func Quick(c net.Conn) *Conn {
	raw, _ := c.(syscall.Conn).SyscallConn() // it fails only for nil
	EndByReset(c, true)
	q := &Conn{Conn: c, raw: raw, in: reader{raw: raw}}
	q.in.try = func(fd uintptr) bool {
		q.in.n, q.in.errno = transfer(unix.SYS_RECVFROM, fd, q.in.p)
		return q.in.errno != unix.EAGAIN
	}
	return q
}

// transfer calls recvfrom or sendto without an address.
func transfer(call, fd uintptr, p []byte) (int, syscall.Errno) {
	n, _, errno := unix.RawSyscall6(call, fd, uintptr(unsafe.Pointer(unsafe.SliceData(p))), uintptr(len(p)), unix.MSG_DONTWAIT|unix.MSG_NOSIGNAL, 0, 0)
	if errno != 0 {
		return 0, errno
	}
	return int(n), 0
}

// Read reads from a TCP connection; only one goroutine at a time may call it. For a caller that
// reads a few bytes of header and then a payload, it reads ahead.
func (c *Conn) Read(p []byte) (int, error) {
	if c.ahead == nil {
		if len(p) <= 1 || len(p) > 16 { // net/http reads one byte to notice a close
			return c.in.Read(p)
		}
		c.ahead = bufio.NewReaderSize(&c.in, 1024)
	}
	return c.ahead.Read(p)
}

// Silent reports whether a TCP connection is open and has nothing to read. Otherwise it may
// have lost a byte, and must be closed.
func (c *Conn) Silent() bool {
	var errno syscall.Errno
	_ = c.raw.Control(func(fd uintptr) { _, errno = transfer(unix.SYS_RECVFROM, fd, make([]byte, 1)) })
	return errno == unix.EAGAIN && (c.ahead == nil || c.ahead.Buffered() == 0)
}

// reader keeps the state of a read, which a closure would allocate each time.
type reader struct {
	raw   syscall.RawConn
	try   func(fd uintptr) (done bool)
	p     []byte
	n     int
	errno syscall.Errno
}

func (r *reader) Read(p []byte) (int, error) {
	if len(p) == 0 {
		return 0, nil
	}
	r.p = p
	err := r.raw.Read(r.try)
	r.p = nil
	n, errno := r.n, r.errno
	if op, ok := err.(*net.OpError); ok {
		op.Op = "read" // net/http recognises a broken connection by this word
		return 0, op
	}
	if errno != 0 {
		return 0, &net.OpError{Op: "read", Err: os.NewSyscallError("recvfrom", errno)}
	}
	if n == 0 {
		return 0, io.EOF
	}
	return n, nil
}

// Write writes all of p. Concurrent writes do not mix.
func (c *Conn) Write(p []byte) (written int, err error) {
	if len(p) > maxQuick {
		return c.Conn.Write(p)
	}
	var errno syscall.Errno
	err = c.raw.Write(func(fd uintptr) bool {
		for errno = 0; errno == 0 && written < len(p); {
			var n int
			n, errno = transfer(unix.SYS_SENDTO, fd, p[written:])
			written += n
		}
		return errno != unix.EAGAIN
	})
	if err == nil && errno != 0 {
		err = &net.OpError{Op: "write", Err: os.NewSyscallError("sendto", errno)}
	}
	return written, err
}

// CloseWrite closes the sending half of a TCP connection.
func (c *Conn) CloseWrite() error { return c.Conn.(*net.TCPConn).CloseWrite() }

// Close ends a TCP connection after the bytes that were sent.
func (c *Conn) Close() error {
	EndByReset(c.Conn, false)
	return c.Conn.Close()
}

// Reset ends a TCP connection with a reset.
func (c *Conn) Reset() { _ = c.Conn.Close() }
