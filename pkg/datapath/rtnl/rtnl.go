package rtnl

import (
	"sync/atomic"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// socket is an open handle, with the inode number of its network namespace.
type socket struct {
	handle    *netlink.Handle
	namespace uint64
}

var kept atomic.Pointer[socket]

// Keep opens a socket in the namespace of the calling thread, for the life of the process. It
// reports no error: without that socket, each request opens its own.
func Keep() {
	h, err := netlink.NewHandle(unix.NETLINK_ROUTE)
	if err != nil {
		return
	}
	s := &socket{h, namespace()}
	if s.namespace == 0 || h.SetSocketTimeout(netlink.GetSocketTimeout()) != nil || !kept.CompareAndSwap(nil, s) {
		h.Close()
	}
}

// Handle returns a handle for the namespace of the calling thread. The caller must not close it.
func Handle() *netlink.Handle {
	if s := kept.Load(); s != nil && s.namespace == namespace() {
		return s.handle
	}
	return new(netlink.Handle)
}

// namespace identifies the network namespace of the calling thread; 0: it is not known.
func namespace() uint64 {
	var st unix.Stat_t
	if unix.Stat("/proc/thread-self/ns/net", &st) != nil {
		return 0
	}
	return st.Ino
}
