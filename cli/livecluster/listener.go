package livecluster

import (
	"context"
	"net"
)

// pipeListener is a listener that only this process can reach.
type pipeListener struct {
	conns  chan net.Conn
	closed <-chan struct{}
	cancel context.CancelFunc
}

func newPipeListener(ctx context.Context) *pipeListener {
	ctx, cancel := context.WithCancel(ctx)
	return &pipeListener{make(chan net.Conn), ctx.Done(), cancel}
}

func (l *pipeListener) dial() (net.Conn, error) {
	client, server := net.Pipe()
	select {
	case l.conns <- server:
		return client, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

func (l *pipeListener) Accept() (net.Conn, error) {
	select {
	case conn := <-l.conns:
		return conn, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

func (l *pipeListener) Close() error {
	l.cancel()
	return nil
}

func (l *pipeListener) Addr() net.Addr { return &net.UnixAddr{Net: "pipe"} }
