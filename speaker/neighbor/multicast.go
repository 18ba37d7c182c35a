package neighbor

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/mdlayher/ndp"
	"golang.org/x/sys/unix"
)

// memberships keeps a device in the multicast groups to which solicitations go. Otherwise cards and switches filter them out.
type memberships struct {
	device  int
	sockets []int              // several, because net.core.optmem_max limits the groups of each
	joined  map[netip.Addr]int // the socket of each group
}

func (m *memberships) set(addrs []netip.Addr) error {
	wanted := map[netip.Addr]bool{}
	for _, a := range addrs {
		group, err := ndp.SolicitedNodeMulticast(a)
		if _, joined := m.joined[group]; err == nil && !joined {
			err = m.join(group)
		}
		if err != nil {
			return fmt.Errorf("join the multicast group of %s: %w", a, err)
		}
		wanted[group] = true
	}

	for group, socket := range m.joined {
		if !wanted[group] {
			_ = m.request(socket, unix.IPV6_LEAVE_GROUP, group) // the device may be gone
			delete(m.joined, group)
		}
	}
	return nil
}

func (m *memberships) join(group netip.Addr) error {
	for _, socket := range slices.Backward(m.sockets) {
		if m.request(socket, unix.IPV6_JOIN_GROUP, group) == nil {
			m.joined[group] = socket
			return nil
		}
	}

	socket, err := unix.Socket(unix.AF_INET6, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return err
	}
	if err := m.request(socket, unix.IPV6_JOIN_GROUP, group); err != nil {
		_ = unix.Close(socket)
		return err
	}
	m.sockets = append(m.sockets, socket)
	m.joined[group] = socket
	return nil
}

func (m *memberships) request(socket, option int, group netip.Addr) error {
	return unix.SetsockoptIPv6Mreq(socket, unix.IPPROTO_IPV6, option, &unix.IPv6Mreq{Multiaddr: group.As16(), Interface: uint32(m.device)})
}

func (m *memberships) close() {
	for _, socket := range m.sockets {
		_ = unix.Close(socket)
	}
}
