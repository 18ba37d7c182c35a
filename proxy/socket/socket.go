//go:build linux

package socket

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"net/netip"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/weirnet/weir/pkg/types"
)

const dialTimeout = 30 * time.Second

// Socket is a listener or a connection.
type Socket interface {
	syscall.Conn
	Close() error
}

// option is a socket option, by its level, name and value for IPv4 and for IPv6.
type option [2]struct{ level, name, value int }

var (
	transparent  = option{{unix.SOL_IP, unix.IP_TRANSPARENT, 1}, {unix.SOL_IPV6, unix.IPV6_TRANSPARENT, 1}}
	originalDest = option{{unix.SOL_IP, unix.IP_RECVORIGDSTADDR, 1}, {unix.SOL_IPV6, unix.IPV6_RECVORIGDSTADDR, 1}}
	reuseAddress = option{{unix.SOL_SOCKET, unix.SO_REUSEADDR, 1}, {unix.SOL_SOCKET, unix.SO_REUSEADDR, 1}}
	portLater    = option{{unix.SOL_IP, unix.IP_BIND_ADDRESS_NO_PORT, 1}, {unix.SOL_IP, unix.IP_BIND_ADDRESS_NO_PORT, 1}}
	forwardedTTL = option{{unix.SOL_IP, unix.IP_TTL, types.ForwardedTTL}, {unix.SOL_IPV6, unix.IPV6_UNICAST_HOPS, types.ForwardedTTL}}
)

// enable returns a Control function for package net.
func enable(options ...option) func(string, string, syscall.RawConn) error {
	return func(network, _ string, c syscall.RawConn) (err error) {
		family := 0
		if strings.HasSuffix(network, "6") {
			family = 1
		}
		controlErr := c.Control(func(fd uintptr) {
			for _, o := range options {
				err = errors.Join(err, unix.SetsockoptInt(int(fd), o[family].level, o[family].name, o[family].value))
			}
		})
		return errors.Join(controlErr, err)
	}
}

// WithFD calls do with the descriptor of s.
func WithFD(s Socket, do func(fd int) error) error {
	raw, err := s.SyscallConn()
	if err != nil {
		return err
	}
	controlErr := raw.Control(func(fd uintptr) { err = do(int(fd)) })
	return errors.Join(controlErr, err)
}

// Listen returns a *net.TCPListener and a *net.UDPConn for each family that the kernel has.
// Their own addresses do not matter, because a program chooses them.
func Listen() ([]Socket, error) {
	var sockets []Socket
	for family, address := range map[string]string{"4": "127.0.0.1:0", "6": "[::1]:0"} {
		config := net.ListenConfig{Control: enable(transparent)}
		config.SetMultipathTCP(false) // a sockmap refuses MPTCP
		tcp, err := config.Listen(context.Background(), "tcp"+family, address)
		if errors.Is(err, unix.EAFNOSUPPORT) {
			continue
		}
		if err != nil {
			return nil, fmt.Errorf("open a transparent listener: %w; the proxy needs CAP_NET_ADMIN", err)
		}
		config.Control = enable(transparent, originalDest)
		udp, err := config.ListenPacket(context.Background(), "udp"+family, address)
		if err == nil { // the buffer takes the queries of all pods, also during a hand-over
			err = WithFD(udp.(Socket), func(fd int) error {
				return unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_RCVBUFFORCE, 8<<20)
			})
		}
		if err != nil {
			return nil, fmt.Errorf("open a transparent UDP socket: %w; the proxy needs CAP_NET_ADMIN", err)
		}
		sockets = append(sockets, tcp.(Socket), udp.(Socket))
	}
	return sockets, nil
}

// Dial connects to server over "tcp" or "udp" from the client's address and port. If that
// fails, it tries another port: the tuple may still be in use here or in the kernel's flows.
// The programs judge that connection anew, so it gets the TTL of a forwarded client if isWorld says so.
func Dial(ctx context.Context, network string, client, server netip.AddrPort, isWorld func() bool) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	dial := func(from netip.AddrPort, further ...option) (net.Conn, error) {
		if network == "udp" { // without reuse, so that no two sockets compete for an answer
			d := net.Dialer{Control: enable(append(further, transparent)...)}
			return d.DialUDP(ctx, network, from, server)
		}
		d := net.Dialer{Control: enable(append(further, transparent, reuseAddress, portLater)...)}
		return d.DialTCP(ctx, network, from, server)
	}
	c, err := dial(client)
	if err != nil && ctx.Err() == nil && !errors.Is(err, unix.EHOSTUNREACH) && !errors.Is(err, unix.ENETUNREACH) {
		var further []option
		if isWorld() {
			further = []option{forwardedTTL}
		}
		c, err = dial(withOtherPort(client), further...)
	}
	if err != nil {
		return nil, err
	}
	return c, nil
}

// withOtherPort leaves the choice to the kernel, unless the port is privileged: some servers trust only those.
func withOtherPort(client netip.AddrPort) netip.AddrPort {
	const first, firstUnprivileged = 600, 1024
	if client.Port() >= firstUnprivileged {
		return netip.AddrPortFrom(client.Addr(), 0)
	}

	port := first + rand.N[uint16](firstUnprivileged-first)
	if port == client.Port() {
		port--
	}
	return netip.AddrPortFrom(client.Addr(), port)
}
