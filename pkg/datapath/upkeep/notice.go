package upkeep

import (
	"errors"
	"fmt"

	"golang.org/x/sys/unix"
)

// Box collects the notices of one topic.
type Box struct{ fd int }

// NetworkNotices opens a Box for links with their settings, addresses, routes, routing rules and queueing disciplines.
// It misses the agent's own changes of the routes to other nodes.
func NetworkNotices() (*Box, error) { return networkNotices(accept) }

func networkNotices(filter code) (*Box, error) {
	box, err := open(unix.NETLINK_ROUTE, unix.RTNLGRP_LINK, unix.RTNLGRP_IPV4_IFADDR, unix.RTNLGRP_IPV6_IFADDR,
		unix.RTNLGRP_IPV4_ROUTE, unix.RTNLGRP_IPV6_ROUTE, unix.RTNLGRP_IPV4_RULE, unix.RTNLGRP_IPV6_RULE,
		unix.RTNLGRP_NEXTHOP, unix.RTNLGRP_TC, unix.RTNLGRP_IPV4_NETCONF, unix.RTNLGRP_IPV6_NETCONF)
	if err != nil {
		return nil, err
	}
	if err := attachFilter(box.fd, filter); err != nil {
		box.Close()
		return nil, fmt.Errorf("filter the kernel's notices: %w", err)
	}
	return box, nil
}

// FilterNotices opens a Box for nftables. The kernel announces no changes of iptables-legacy.
func FilterNotices() (*Box, error) { return open(unix.NETLINK_NETFILTER, unix.NFNLGRP_NFTABLES) }

// open does not use the netlink library, whose sockets wake the process for every message.
func open(protocol int, groups ...int) (*Box, error) {
	fd, err := unix.Socket(unix.AF_NETLINK, unix.SOCK_RAW|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, protocol)
	if err != nil {
		return nil, fmt.Errorf("open a socket for the kernel's notices: %w", err)
	}
	addr := &unix.SockaddrNetlink{Family: unix.AF_NETLINK}
	for _, g := range groups {
		addr.Groups |= 1 << (g - 1)
	}
	// The smallest buffer is enough, because an overflow says as much as the notices.
	if err := errors.Join(unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_RCVBUF, 0), unix.Bind(fd, addr)); err != nil {
		unix.Close(fd)
		return nil, fmt.Errorf("subscribe to the kernel's notices: %w", err)
	}
	return &Box{fd}, nil
}

// Take empties the Box and reports whether it had a notice. It never waits.
func (b *Box) Take() bool {
	for some := false; ; some = true {
		_, err := unix.Read(b.fd, make([]byte, 1)) // the kernel drops the rest of the notice
		if err != nil && !errors.Is(err, unix.ENOBUFS) {
			return some || !errors.Is(err, unix.EAGAIN)
		}
	}
}

// Close closes the socket.
func (b *Box) Close() error { return unix.Close(b.fd) }
