//go:build linux

package stream

import (
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"
)

// maxWatchInterval bounds the time in which WatchReset notices a reset.
const maxWatchInterval = time.Second

// maxUnanswered is the number of repetitions or probes after which a peer counts as silent. They take at least 6 seconds.
const maxUnanswered = 5

// WatchReset is for a reader that waits for something else than its connection. It calls reset if the peer resets
// the connection before stop is called. It polls, so that the usual short wait costs no system call.
func (c *Conn) WatchReset(reset func()) (stop func()) {
	var stopped atomic.Bool
	var check func()
	interval := parkInterval
	check = func() {
		switch {
		case stopped.Load():
		case c.hasError():
			reset()
		default:
			interval = min(2*interval, maxWatchInterval)
			time.AfterFunc(interval, check)
		}
	}

	first := time.AfterFunc(parkInterval, check)
	return func() {
		stopped.Store(true)
		first.Stop()
	}
}

// ResetWith resets c if source is reset while a write to c waits, because the reader of source is that writer.
// It must not overlap with a write.
func (c *Conn) ResetWith(source *Conn) { c.source = source }

// hasError leaves the error for the next read.
func (c *Conn) hasError() (has bool) {
	_ = c.raw.Control(func(fd uintptr) { // it fails only if the connection is closed
		polled := []unix.PollFd{{Fd: int32(fd)}}
		_, err := unix.Poll(polled, 0)
		has = err == nil && polled[0].Revents&unix.POLLERR != 0
	})
	return has
}

// IsSending reports whether the peer has yet to acknowledge bytes. After Close, any byte from the peer would
// reset the connection, and they would be lost.
func (c *Conn) IsSending() (is bool) {
	_ = c.raw.Control(func(fd uintptr) { // it fails only if the connection is closed
		queued, err := unix.IoctlGetInt(int(fd), unix.SIOCOUTQ)
		is = err == nil && queued > 0
	})
	return is
}

// IsPeerSilent reports whether the peer has stopped answering. One that only does not read still answers probes.
func (c *Conn) IsPeerSilent() (is bool) {
	_ = c.raw.Control(func(fd uintptr) { // it fails only if the connection is closed
		info, err := unix.GetsockoptTCPInfo(int(fd), unix.SOL_TCP, unix.TCP_INFO)
		is = err == nil && max(info.Retransmits, info.Probes) >= maxUnanswered
	})
	return is
}
