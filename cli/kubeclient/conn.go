package kubeclient

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"time"
)

// streamConn is a connection whose bytes a stream of the API server carries.
type streamConn struct {
	net.Conn
	endStream context.CancelFunc
}

func (c streamConn) Close() error {
	defer c.endStream()
	return c.Conn.Close()
}

// dial runs carry with the far end of a pipe, and returns the near end once Greeting has arrived.
func (c *Client) dial(ctx context.Context, pod Pod, carry func(ctx context.Context, far net.Conn) error) (net.Conn, error) {
	ctx, cancel := context.WithCancel(ctx)
	near, far := net.Pipe()
	context.AfterFunc(ctx, func() { _ = far.Close() })
	conn := streamConn{near, cancel}

	ended := make(chan error, 1)
	go func() {
		ended <- carry(ctx, far)
		cancel()
	}()

	greeting := make([]byte, len(Greeting))
	_ = conn.SetReadDeadline(time.Now().Add(c.timeout)) // on a closed pipe the read fails too
	_, err := io.ReadFull(conn, greeting)
	if string(greeting) == Greeting {
		_ = conn.SetReadDeadline(time.Time{})
		return conn, nil
	}

	defer func() { _ = conn.Close() }()
	select {
	case err := <-ended:
		if err != nil {
			return nil, err
		}
	default:
	}
	if errors.Is(err, os.ErrDeadlineExceeded) {
		return nil, fmt.Errorf("pod %s/%s: %w", pod.Namespace, pod.Name, c.timedOut())
	}
	return nil, fmt.Errorf("pod %s/%s: the connection ended before Weir answered; try again", pod.Namespace, pod.Name)
}
