package inquiry

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// Port is that of all probes, which host policies leave open for peers.
const Port = 4240

const (
	answerFormat = "weir %t %d\n"
	maxLine      = 128
	maxPacket    = 1<<16 - 1

	// The bytes of IP and of TCP with timestamps.
	headersIPv4 = 20 + 32
	headersIPv6 = 40 + 32

	dialTimeout     = 1500 * time.Millisecond // the kernel repeats a SYN after one second
	exchangeTimeout = 2 * time.Second
)

// Result of an inquiry.
type Result string

// The results.
const (
	Fit      Result = "fit"
	NoPath   Result = "no path"
	NoAgent  Result = "no agent" // or one that does not listen
	Outdated Result = "outdated"
	MTUHole  Result = "MTU hole"
	Closed   Result = "closed" // only of AskPort
)

// AskAgent asks whether a node is fit for new clients of the cluster that it knows by a name.
func AskAgent(ctx context.Context, agent netip.AddrPort, cluster string) Result {
	dialer := net.Dialer{Timeout: dialTimeout}
	conn, err := dialer.DialContext(ctx, "tcp", agent.String())
	if errors.Is(err, syscall.ECONNREFUSED) {
		return NoAgent
	}
	if err != nil {
		return NoPath
	}
	defer reset(conn)

	// A failed write shows in the next read.
	_ = conn.SetDeadline(time.Now().Add(exchangeTimeout))
	_, _ = fmt.Fprintln(conn, cluster)

	var follows bool
	var mtu uint16
	if _, err := fmt.Fscanf(io.LimitReader(conn, maxLine), answerFormat, &follows, &mtu); err != nil {
		return NoAgent
	}
	if !follows {
		return Outdated
	}

	headers := headersIPv6
	if agent.Addr().Is4() {
		headers = headersIPv4
	}
	full := make([]byte, max(int(mtu)-headers, 0))
	_, _ = conn.Write(full)
	if _, err := io.ReadFull(conn, full); err != nil {
		return MTUHole
	}
	return Fit
}

// AskPort asks whether a TCP port takes connections. It does not complete the handshake, so the server sees none:
// MySQL, for one, bans a host that connects too often without logging in.
func AskPort(ctx context.Context, server netip.AddrPort) Result {
	dialer := net.Dialer{Timeout: dialTimeout, Control: delayLastACK}
	conn, err := dialer.DialContext(ctx, "tcp", server.String())
	if err != nil {
		return Closed
	}
	reset(conn)
	return Fit
}

func delayLastACK(_, _ string, socket syscall.RawConn) error {
	var refused error
	err := socket.Control(func(fd uintptr) {
		refused = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_DEFER_ACCEPT, 1)
	})
	return errors.Join(err, refused)
}

// reset closes a connection without a further ACK, and leaves no socket behind.
func reset(conn net.Conn) {
	_ = conn.(*net.TCPConn).SetLinger(0)
	_ = conn.Close()
}
