package k8s

import (
	"context"
	"errors"
	"net"
	"syscall"
	"time"
)

// A connection ends if the server's kernel acknowledges nothing for deadAfter. The pings of HTTP/2 take 45 seconds,
// and must stay that slow, because an overloaded server is late with them too.
const (
	deadAfter  = 10 * time.Second
	probeAfter = deadAfter / 2 // of silence
)

var errDeadServer = errors.New("the connection has timed out")

type dialFunc = func(ctx context.Context, network, address string) (net.Conn, error)

// noticingDeadServers returns a dialer whose connections end soon after their server has lost its power or its link.
// dial may be nil.
func noticingDeadServers(dial dialFunc) dialFunc {
	if dial == nil {
		dial = (&net.Dialer{Timeout: deadAfter}).DialContext
	}

	return func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := dial(ctx, network, address)
		tcp, isTCP := conn.(*net.TCPConn)
		if !isTCP {
			return conn, err
		}

		keepAlive := net.KeepAliveConfig{Enable: true, Idle: probeAfter, Interval: probeAfter / 5, Count: 5}
		if err := errors.Join(tcp.SetKeepAliveConfig(keepAlive), limitRetransmission(tcp)); err != nil {
			return nil, errors.Join(err, tcp.Close())
		}
		return guardedConn{tcp}, nil
	}
}

// guardedConn reports the death of its server as errDeadServer. client-go would take the kernel's timeout for the
// normal end of a watch.
type guardedConn struct{ net.Conn }

func (c guardedConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	return n, asDeath(err)
}

func (c guardedConn) Write(p []byte) (int, error) {
	n, err := c.Conn.Write(p)
	return n, asDeath(err)
}

// asDeath replaces the errors of a connection that has timed out by errDeadServer. If the kernel has received
// an ICMP error meanwhile, it reports that instead of the timeout.
func asDeath(err error) error {
	if errors.Is(err, syscall.ETIMEDOUT) || errors.Is(err, syscall.EHOSTUNREACH) || errors.Is(err, syscall.ENETUNREACH) {
		return errDeadServer
	}
	return err
}
