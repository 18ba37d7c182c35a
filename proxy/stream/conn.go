//go:build linux

package stream

import (
	"errors"
	"io"
	"net"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/weirnet/weir/proxy/socket"
)

const (
	bufferSize = 32 << 10
	// maxRawWrite is the longest write that bypasses the scheduler. An ordinary system call wakes
	// the runtime's monitor thread, which is dear for a short message but must preempt a bulk transfer.
	maxRawWrite = 4096
	// A connection parks after a whole interval without bytes. Traffic does not move the timer.
	parkInterval = 25 * time.Millisecond
)

// ErrParked tells the caller of Await to return, because another goroutine will go on in its place.
var ErrParked = errors.New("the connection is parked")

var buffers = sync.Pool{New: func() any { return new([bufferSize]byte) }}

// Conn is a TCP connection with a read buffer. Only Close ends it in order. If the process dies, the kernel
// resets it, so that the peer cannot take a part of the stream for the whole.
type Conn struct {
	tcp *net.TCPConn
	raw syscall.RawConn

	isShared atomic.Bool // another process has the socket too, and chooses how it ends

	unread      []byte
	borrowed    *[bufferSize]byte // holds unread, unless that has outgrown it
	readErr     error             // returned by all later reads
	hasDeadline bool
	unsent      []byte
	writeErr    error
	source      *Conn  // of ResetWith; may be nil
	stopWatch   func() // not nil while a write waits, and watches source
	// These are bound once, because a method value allocates.
	receive, send func(fd uintptr) (done bool)

	// The poller guards these.
	ticket uint64
	events uint32 // of the last parking
}

// New takes over tcp.
func New(tcp *net.TCPConn) *Conn {
	raw, _ := tcp.SyscallConn() // it fails only for nil
	c := &Conn{tcp: tcp, raw: raw}
	c.receive, c.send = c.tryReceive, c.trySend
	socket.EndByReset(tcp, true)
	return c
}

// Buffered returns the unread bytes. They are valid until the next read, Discard or Replace.
func (c *Conn) Buffered() []byte { return c.unread }

// Discard drops the first n unread bytes.
func (c *Conn) Discard(n int) {
	c.unread = c.unread[n:]
	if len(c.unread) > 0 {
		return
	}
	if c.borrowed != nil {
		buffers.Put(c.borrowed)
	}
	c.unread, c.borrowed = nil, nil
}

// Replace puts text in the place of the first n unread bytes.
func (c *Conn) Replace(n int, text string) {
	if string(c.unread[:n]) != text {
		c.unread = slices.Replace(c.unread, 0, n, []byte(text)...)
	}
}

// Fill waits for more bytes and appends them to the unread ones. The caller limits their number.
func (c *Conn) Fill() error {
	err := c.read()
	if errors.Is(err, os.ErrDeadlineExceeded) {
		return c.read()
	}
	return err
}

// Await waits until there are unread bytes. If that takes long, it returns ErrParked, and calls
// resume in a new goroutine when the connection has bytes or has ended.
func (c *Conn) Await(resume func()) error {
	if len(c.unread) > 0 {
		return nil
	}

	for whole := false; !whole; {
		whole = !c.hasDeadline
		if whole {
			c.hasDeadline = c.tcp.SetReadDeadline(time.Now().Add(parkInterval)) == nil
		}
		if err := c.read(); !errors.Is(err, os.ErrDeadlineExceeded) {
			return err
		}
	}

	if shared.park(c, unix.EPOLLIN, resume) != nil {
		return c.read()
	}
	return ErrParked
}

// OnHangup is for a reader that has got io.EOF. It calls ended in a new goroutine when nothing can
// be sent either: after CloseWrite or Close, or because the peer is gone.
func (c *Conn) OnHangup(ended func()) {
	switch err := shared.park(c, unix.EPOLLHUP, ended); {
	case errors.Is(err, net.ErrClosed):
		go ended()
	case err != nil: // no descriptors or no memory
		time.AfterFunc(time.Second, func() { c.OnHangup(ended) })
	}
}

// OnPeerClose is for a connection without a reader. It calls closed in a new goroutine when the peer has closed its
// side, and after Close or StopWatching. Without descriptors or memory it never does.
func (c *Conn) OnPeerClose(closed func()) { _ = shared.park(c, unix.EPOLLRDHUP, closed) }

// StopWatching must come between OnPeerClose and the first read.
func (c *Conn) StopWatching() { shared.cancel(c) }

// read clears a deadline that has passed.
func (c *Conn) read() error {
	if c.readErr != nil {
		return c.readErr
	}
	if err := c.raw.Read(c.receive); err != nil {
		_ = c.tcp.SetReadDeadline(time.Time{}) // if this fails, so does the next read
		c.hasDeadline = false
		return err
	}
	return c.readErr
}

func (c *Conn) tryReceive(fd uintptr) bool {
	if c.borrowed == nil {
		c.borrowed = buffers.Get().(*[bufferSize]byte)
	}
	have := len(c.unread)
	switch {
	case have < cap(c.unread):
	case have < bufferSize:
		c.unread = append(c.borrowed[:0], c.unread...)
	default:
		c.unread = slices.Grow(c.unread, have)
	}

	n, errno := transfer(unix.SYS_RECVFROM, fd, c.unread[have:cap(c.unread)])
	c.unread = c.unread[:have+n]
	c.Discard(0)

	switch {
	case errno == unix.EAGAIN:
		return false
	case errno != 0:
		c.readErr = errno
	case n == 0:
		c.readErr = io.EOF
	}
	return true
}

// Send writes all of p.
func (c *Conn) Send(p []byte) error {
	_, err := c.write(p)
	return err
}

func (c *Conn) write(p []byte) (int, error) {
	c.unsent = p
	err := c.raw.Write(c.send)
	sent := len(p) - len(c.unsent)
	c.unsent = nil
	if c.stopWatch != nil {
		c.stopWatch()
		c.stopWatch = nil
	}

	if err != nil {
		return sent, err
	}
	return sent, c.writeErr
}

func (c *Conn) trySend(fd uintptr) bool {
	for len(c.unsent) > 0 && c.writeErr == nil {
		n, errno := sendSome(fd, c.unsent)
		if errno == unix.EAGAIN {
			if c.source != nil && c.stopWatch == nil {
				c.stopWatch = c.source.WatchReset(c.Reset)
			}
			return false
		}
		c.unsent = c.unsent[n:]
		if errno != 0 {
			c.writeErr = errno
		}
	}
	return true
}

func sendSome(fd uintptr, p []byte) (int, syscall.Errno) {
	if len(p) <= maxRawWrite {
		return transfer(unix.SYS_SENDTO, fd, p)
	}
	n, err := unix.Write(int(fd), p)
	errno, _ := errors.AsType[syscall.Errno](err)
	return max(n, 0), errno
}

// Forward sends the first n unread bytes to another connection, and discards them.
func (c *Conn) Forward(to *Conn, n int) error {
	defer c.Discard(n)
	return to.Send(c.unread[:n])
}

// transfer calls recvfrom or sendto, which do not block.
func transfer(call, fd uintptr, p []byte) (int, syscall.Errno) {
	const flags = unix.MSG_DONTWAIT | unix.MSG_NOSIGNAL
	n, _, errno := unix.RawSyscall6(call, fd, uintptr(unsafe.Pointer(unsafe.SliceData(p))), uintptr(len(p)), flags, 0, 0)
	if errno != 0 {
		return 0, errno
	}
	return int(n), 0
}

// CloseWrite closes the sending half. If the connection is broken, its reader will notice.
func (c *Conn) CloseWrite() { _ = c.tcp.CloseWrite() }

// Close ends the connection after the bytes that were sent. It may be called again.
func (c *Conn) Close() {
	if !c.isShared.Load() {
		socket.EndByReset(c.tcp, false)
	}
	c.release()
}

// Reset ends the connection at once, so that the peer cannot take a part of the stream for the whole.
func (c *Conn) Reset() {
	socket.EndByReset(c.tcp, true)
	c.release()
}

func (c *Conn) release() {
	_ = c.tcp.Close()
	shared.cancel(c)
}

// share prepares the socket for another process, or takes it back. It is handed over
// with the orderly end, because the proxy of 0.8.0 relies on that.
func (c *Conn) share(isShared bool) {
	c.isShared.Store(isShared)
	socket.EndByReset(c.tcp, !isShared)
}
