//go:build linux

package stream

import (
	"errors"
	"os"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

// poller waits for the parked connections. It has a descriptor and a goroutine only while there are some.
type poller struct {
	mu     sync.Mutex
	epoll  *os.File
	fd     int
	last   uint64            // ticket; none is reused, so a late event cannot reach another connection
	parked map[uint64]func() // by ticket
}

var shared poller

// park has resume called once, in a new goroutine, when c has one of the events or an error.
func (p *poller) park(c *Conn, events uint32, resume func()) (err error) {
	p.mu.Lock()
	defer p.mu.Unlock()

	if err := p.open(); err != nil {
		return err
	}
	defer p.closeIfUnused()

	p.last++
	event := unix.EpollEvent{Events: events | unix.EPOLLONESHOT, Fd: int32(p.last), Pad: int32(p.last >> 32)}
	closed := c.raw.Control(func(fd uintptr) {
		if err = unix.EpollCtl(p.fd, unix.EPOLL_CTL_MOD, int(fd), &event); errors.Is(err, unix.ENOENT) {
			err = unix.EpollCtl(p.fd, unix.EPOLL_CTL_ADD, int(fd), &event)
		}
	})
	if err = errors.Join(closed, err); err == nil {
		c.ticket = p.last
		c.events = events
		p.parked[p.last] = resume
	}
	return err
}

// cancel resumes a closed connection, for which epoll has no event.
func (p *poller) cancel(c *Conn) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.resume(c.ticket)
}

// wakeReader resumes the reader of c if it is parked. It returns false if that has ended with OnHangup.
func (p *poller) wakeReader(c *Conn) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if c.events == unix.EPOLLHUP {
		return false
	}
	p.resume(c.ticket)
	return true
}

func (p *poller) resume(ticket uint64) {
	if resume := p.parked[ticket]; resume != nil {
		delete(p.parked, ticket)
		p.closeIfUnused()
		go resume()
	}
}

func (p *poller) open() error {
	if p.epoll != nil {
		return nil
	}

	fd, err := unix.EpollCreate1(unix.EPOLL_CLOEXEC)
	if err != nil {
		return err
	}
	err = unix.SetNonblock(fd, true)
	epoll := os.NewFile(uintptr(fd), "epoll")
	if err = errors.Join(err, epoll.SetDeadline(time.Time{})); err != nil { // the runtime cannot wait for it
		return errors.Join(err, epoll.Close())
	}

	p.epoll, p.fd = epoll, fd
	p.parked = map[uint64]func(){}
	go p.run(epoll)
	return nil
}

func (p *poller) closeIfUnused() {
	if len(p.parked) == 0 {
		_ = p.epoll.Close()
		p.epoll, p.parked = nil, nil
	}
}

// run works until epoll is closed.
func (p *poller) run(epoll *os.File) {
	raw, _ := epoll.SyscallConn() // it fails only for nil
	var events [64]unix.EpollEvent
	var n int
	collect := func(fd uintptr) bool {
		n, _ = unix.EpollWait(int(fd), events[:], 0) // without a timeout it is never interrupted
		return n > 0
	}

	for raw.Read(collect) == nil {
		p.mu.Lock()
		for _, e := range events[:n] {
			p.resume(uint64(uint32(e.Fd)) | uint64(e.Pad)<<32)
		}
		p.mu.Unlock()
	}
}
