package probe

import (
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/net/icmp"
	"golang.org/x/net/ipv4"
	"golang.org/x/net/ipv6"
	"golang.org/x/sys/unix"

	"github.com/weirnet/weir/pkg/types"
)

// EchoTag is the identifier and the sequence number of all requests.
const EchoTag = 0x5770fffe

const (
	timeout    = 100 * time.Millisecond // for all replies
	echoHeader = 8
	tagOffset  = 4 // of the identifier in an echo header
)

// ReturnProbe is a request. Local need not be an address of this host, but must be routed to it.
type ReturnProbe struct{ Local, Remote netip.Addr }

// ReturnHop is the last hop of a reply.
type ReturnHop struct {
	IfIndex int
	MAC     types.MAC // zero: the link is not Ethernet
}

type nonce [16]byte

// TraceReturn returns the hops of the probes that are answered, also after an error.
func TraceReturn(probes []ReturnProbe) (_ map[ReturnProbe]ReturnHop, err error) {
	if len(probes) == 0 {
		return nil, nil
	}

	capture, err := listen()
	if err != nil {
		return nil, fmt.Errorf("open a packet socket: %w", err)
	}
	defer func() { _ = unix.Close(capture) }()

	sent := map[nonce]ReturnProbe{}
	hops := map[ReturnProbe]ReturnHop{}
	for _, p := range probes {
		var n nonce
		_, _ = rand.Read(n[:]) // it never fails
		sent[n] = p
		if failed := p.send(n); failed != nil {
			err = fmt.Errorf("ping %s from %s: %w", p.Remote, p.Local, failed)
		}
		drain(capture, sent, hops)
	}

	time.Sleep(timeout)
	drain(capture, sent, hops)
	return hops, err
}

// listen returns a socket for the incoming packets of all devices that have EchoTag in its place.
func listen() (int, error) {
	fd, err := unix.Socket(unix.AF_PACKET, unix.SOCK_DGRAM|unix.SOCK_NONBLOCK|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return 0, err
	}

	const (
		load  = unix.BPF_LD | unix.BPF_W | unix.BPF_ABS
		equal = unix.BPF_JMP | unix.BPF_JEQ
	)
	filter := []unix.SockFilter{
		{Code: load, K: ipv4.HeaderLen + tagOffset},
		{Code: equal, K: EchoTag, Jt: 2},
		{Code: load, K: ipv6.HeaderLen + tagOffset},
		{Code: equal, K: EchoTag, Jf: 1},
		{Code: unix.BPF_RET, K: 128}, // keep this many bytes
		{Code: unix.BPF_RET},         // drop
	}

	if err := errors.Join(
		unix.SetsockoptSockFprog(fd, unix.SOL_SOCKET, unix.SO_ATTACH_FILTER, &unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]}),
		unix.SetsockoptInt(fd, unix.SOL_PACKET, unix.PACKET_IGNORE_OUTGOING, 1),
		unix.Bind(fd, &unix.SockaddrLinklayer{Protocol: binary.NativeEndian.Uint16([]byte{0, unix.ETH_P_ALL})}),
	); err != nil {
		return 0, errors.Join(err, unix.Close(fd))
	}
	return fd, nil
}

func (p ReturnProbe) send(n nonce) error {
	request := icmp.Message{Type: ipv6.ICMPTypeEchoRequest, Body: &icmp.Echo{ID: EchoTag >> 16, Seq: EchoTag & 0xffff, Data: n[:]}}
	family := unix.AF_INET6
	level, transparent := unix.SOL_IPV6, unix.IPV6_TRANSPARENT
	if p.Remote.Is4() {
		request.Type = ipv4.ICMPTypeEcho
		family = unix.AF_INET
		level, transparent = unix.SOL_IP, unix.IP_TRANSPARENT
	}
	packet, err := request.Marshal(nil)
	if err != nil {
		return err
	}

	fd, err := unix.Socket(family, unix.SOCK_RAW|unix.SOCK_NONBLOCK|unix.SOCK_CLOEXEC, request.Type.Protocol())
	if err != nil {
		return err
	}
	defer func() { _ = unix.Close(fd) }()
	if err := errors.Join(unix.SetsockoptInt(fd, level, transparent, 1), unix.Bind(fd, sockaddr(p.Local))); err != nil {
		return err
	}
	return unix.Sendto(fd, packet, 0, sockaddr(p.Remote))
}

func sockaddr(a netip.Addr) unix.Sockaddr {
	if a.Is4() {
		return &unix.SockaddrInet4{Addr: a.As4()}
	}
	return &unix.SockaddrInet6{Addr: a.As16()}
}

// drain notes the hops of the captured replies. A reply shows on each of several stacked devices,
// and the last one is that which netfilter sees.
func drain(capture int, sent map[nonce]ReturnProbe, hops map[ReturnProbe]ReturnHop) {
	for range 1024 { // a flood must not hold the caller
		var packet [128]byte
		_, from, err := unix.Recvfrom(capture, packet[:], 0)
		link, ok := from.(*unix.SockaddrLinklayer)
		if err != nil || !ok {
			return
		}

		echo := packet[ipv6.HeaderLen:]
		reply := byte(ipv6.ICMPTypeEchoReply)
		if packet[0]>>4 == ipv4.Version {
			echo = packet[ipv4.HeaderLen:]
			reply = byte(ipv4.ICMPTypeEchoReply)
		}
		if p, ok := sent[nonce(echo[echoHeader:])]; ok && echo[0] == reply {
			hop := ReturnHop{IfIndex: bridgeOf(link.Ifindex)}
			if link.Hatype == unix.ARPHRD_ETHER {
				hop.MAC = types.MAC(link.Addr[:])
			}
			hops[p] = hop
		}
	}
}

// bridgeOf returns the bridge of a port, and any other device itself. With br_netfilter a reply
// is dropped before it shows on the bridge.
func bridgeOf(index int) int {
	if port, err := netlink.LinkByIndex(index); err == nil && port.Attrs().MasterIndex != 0 {
		if master, err := netlink.LinkByIndex(port.Attrs().MasterIndex); err == nil && master.Type() == "bridge" {
			return master.Attrs().Index
		}
	}
	return index
}
