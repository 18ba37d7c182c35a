package nfct

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"
)

const (
	diagMessageSize = 72 // of struct inet_diag_msg
	openStates      = 0xfff &^ (1<<netlink.TCP_TIME_WAIT | 1<<netlink.TCP_CLOSE)
	firstEphemeral  = 32768 // the default of Linux; other systems begin higher
)

// Offsets in struct inet_diag_msg.
const (
	stateOffset     = 1
	idOffset        = 4
	localPortOffset = 4
	peerPortOffset  = 6
	localAddrOffset = 8
	peerAddrOffset  = 24
)

// Socket is a TCP socket of the caller's network namespace that has a peer.
type Socket struct {
	Local, Peer netip.AddrPort // Peer is the backend if netfilter translates the destination
	Inbound     bool
	Opening     bool // its SYN has no answer yet
	Closing     bool // at least one end has closed
	Mark        uint32

	family uint8
	id     [48]byte // struct inet_diag_sockid
}

// Sockets lists the open and half-open TCP connections.
func Sockets() ([]Socket, error) {
	var all []Socket
	listeners := map[uint16][]netip.Addr{}
	for _, family := range []uint8{unix.AF_INET, unix.AF_INET6} {
		messages, err := Socket{family: family}.diag(nl.SOCK_DIAG_BY_FAMILY, unix.NLM_F_DUMP)
		if err != nil {
			return nil, fmt.Errorf("list the TCP sockets: %w", err)
		}

		for _, m := range messages {
			if len(m) < diagMessageSize {
				return nil, fmt.Errorf("list the TCP sockets: a message has only %d bytes", len(m))
			}

			c := Socket{
				Local:  socketAddr(family, m[localAddrOffset:], m[localPortOffset:]),
				Peer:   socketAddr(family, m[peerAddrOffset:], m[peerPortOffset:]),
				family: family,
				id:     [48]byte(m[idOffset:]),
			}
			if state := m[stateOffset]; state == netlink.TCP_LISTEN {
				listeners[c.Local.Port()] = append(listeners[c.Local.Port()], c.Local.Addr())
			} else {
				c.Mark = markOf(m[diagMessageSize:])
				c.Opening = state == netlink.TCP_SYN_SENT
				c.Closing = state > netlink.TCP_SYN_RECV
				all = append(all, c)
			}
		}
	}

	backends := translations()
	for i, c := range all {
		// A socket does not say who opened it. The ports decide if its listener has closed.
		hasListener := slices.ContainsFunc(listeners[c.Local.Port()], func(a netip.Addr) bool {
			return a.IsUnspecified() || a == c.Local.Addr()
		})
		hasServerPorts := c.Local.Port() < firstEphemeral && c.Peer.Port() >= firstEphemeral
		all[i].Inbound = hasListener || hasServerPorts

		if backend, ok := backends[[2]netip.AddrPort{c.Local, c.Peer}]; ok && !all[i].Inbound {
			all[i].Peer = backend
		}
	}
	return all, nil
}

// Reset aborts the connection, unless it has ended. The kernel needs CONFIG_INET_DIAG_DESTROY.
func (c Socket) Reset() error {
	if _, err := c.diag(nl.SOCK_DESTROY, unix.NLM_F_ACK); err != nil && !errors.Is(err, unix.ENOENT) {
		return fmt.Errorf("reset the connection between %s and %s: %w", c.Local, c.Peer, err)
	}
	return nil
}

// diag sends a struct inet_diag_req_v2. The calls of package netlink neither return marks nor destroy IPv6 sockets.
func (c Socket) diag(command, flags int) ([][]byte, error) {
	request := nl.NewNetlinkRequest(command, flags)
	header := binary.NativeEndian.AppendUint32([]byte{c.family, unix.IPPROTO_TCP, 0, 0}, openStates)
	request.AddRawData(append(header, c.id[:]...))
	return request.Execute(unix.NETLINK_INET_DIAG, 0)
}

func socketAddr(family uint8, ip, port []byte) netip.AddrPort {
	size := net.IPv6len
	if family == unix.AF_INET {
		size = net.IPv4len
	}
	return addrPort(ip[:size], binary.BigEndian.Uint16(port))
}

func addrPort(ip net.IP, port uint16) netip.AddrPort {
	a, _ := netip.AddrFromSlice(ip)
	return netip.AddrPortFrom(a.Unmap(), port)
}

func markOf(attributes []byte) uint32 {
	byType, _ := nl.ParseRouteAttrAsMap(attributes) // unreadable ones have no mark
	if value := byType[netlink.INET_DIAG_MARK].Value; len(value) == 4 {
		return binary.NativeEndian.Uint32(value)
	}
	return 0
}

// translations returns who answers each TCP connection in netfilter's conntrack, by source and destination.
func translations() map[[2]netip.AddrPort]netip.AddrPort {
	out := map[[2]netip.AddrPort]netip.AddrPort{}
	flows, _ := netlink.ConntrackTableList(netlink.ConntrackTable, unix.AF_UNSPEC) // a kernel without conntrack translates nothing
	for _, f := range flows {
		if to := f.Forward; to.Protocol == unix.IPPROTO_TCP {
			ends := [2]netip.AddrPort{addrPort(to.SrcIP, to.SrcPort), addrPort(to.DstIP, to.DstPort)}
			out[ends] = addrPort(f.Reverse.SrcIP, f.Reverse.SrcPort)
		}
	}
	return out
}
