//go:build linux

package socket

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"golang.org/x/net/icmp"
	"golang.org/x/net/ipv4"
	"golang.org/x/net/ipv6"
	"golang.org/x/sys/unix"
)

const (
	udpHeaderLength  = 8
	portUnreachable4 = 3
	portUnreachable6 = 4
	quotedTTL        = 64
)

// RefuseDatagram sends client the ICMP error of a closed UDP port, in the name of server. It needs CAP_NET_RAW.
func RefuseDatagram(client, server netip.AddrPort) error {
	message, err := portUnreachable(client, server)
	if err != nil {
		return err
	}

	if client.Addr().Is4() {
		from := unix.PktInfo4(&unix.Inet4Pktinfo{Spec_dst: server.Addr().As4()})
		return sendRaw(unix.AF_INET, unix.IPPROTO_ICMP, message, from, &unix.SockaddrInet4{Addr: client.Addr().As4()})
	}
	from := unix.PktInfo6(&unix.Inet6Pktinfo{Addr: server.Addr().As16()})
	return sendRaw(unix.AF_INET6, unix.IPPROTO_ICMPV6, message, from, &unix.SockaddrInet6{Addr: client.Addr().As16()})
}

// portUnreachable quotes an empty datagram. Its addresses and ports are all that a receiver reads.
func portUnreachable(client, server netip.AddrPort) ([]byte, error) {
	var udp []byte
	for _, field := range []uint16{client.Port(), server.Port(), udpHeaderLength, 0} {
		udp = binary.BigEndian.AppendUint16(udp, field)
	}
	source, destination := client.Addr().AsSlice(), server.Addr().AsSlice()

	if client.Addr().Is6() {
		const lengthOffset, nextHeaderOffset, hopLimitOffset = 5, 6, 7
		start := []byte{0: ipv6.Version << 4, lengthOffset: udpHeaderLength, nextHeaderOffset: unix.IPPROTO_UDP, hopLimitOffset: quotedTTL}
		body := &icmp.DstUnreach{Data: slices.Concat(start, source, destination, udp)}
		m := icmp.Message{Type: ipv6.ICMPTypeDestinationUnreachable, Code: portUnreachable6, Body: body}
		return m.Marshal(nil) // the kernel sets the checksum
	}

	header := ipv4.Header{Len: ipv4.HeaderLen, TotalLen: ipv4.HeaderLen + udpHeaderLength, TTL: quotedTTL, Protocol: unix.IPPROTO_UDP, Src: source, Dst: destination}
	ip, err := header.Marshal()
	if err != nil {
		return nil, err
	}
	m := icmp.Message{Type: ipv4.ICMPTypeDestinationUnreachable, Code: portUnreachable4, Body: &icmp.DstUnreach{Data: append(ip, udp...)}}
	return m.Marshal(nil)
}

// sendRaw opens a socket for one message, because a lasting one would have to read all ICMP.
func sendRaw(family, protocol int, message, control []byte, to unix.Sockaddr) error {
	fd, err := unix.Socket(family, unix.SOCK_RAW|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, protocol)
	if err != nil {
		return fmt.Errorf("open a raw socket: %w; the proxy needs CAP_NET_RAW", err)
	}

	anySource := transparent[0]
	if family == unix.AF_INET6 {
		anySource = transparent[1]
	}
	return errors.Join(unix.SetsockoptInt(fd, anySource.level, anySource.name, 1), unix.Sendmsg(fd, message, control, to, 0), unix.Close(fd))
}
