package cmd

import (
	"context"
	"errors"
	"fmt"
	"net"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/proxy/wire"
	"github.com/weirnet/weir/proxy/stream"
)

const movesAtOnce = 32

// moveTunnels offers the tunnels of a retired proxy to the active one, also those that begin later.
func (p *proxy) moveTunnels() {
	for {
		moves, ctx := errgroup.WithContext(context.Background())
		moves.SetLimit(movesAtOnce)
		for _, t := range p.tunnels.All() {
			if ctx.Err() == nil {
				moves.Go(func() error { return p.moveTunnel(t) })
			}
		}
		_ = moves.Wait() // a proxy that takes them may come later
		time.Sleep(5 * tick)
	}
}

// moveTunnel returns an error only if no other tunnel could move either.
func (p *proxy) moveTunnel(t stream.ListedTunnel) error {
	c, err := p.call(wire.Message{Tunnel: true}, forwardTimeout)
	if err != nil {
		return err
	}
	defer func() { _ = c.Close() }()

	if reply, err := c.Receive(); !reply.Tunnel {
		return errors.Join(errors.ErrUnsupported, err)
	}
	_ = t.Send(c.Conn.(*net.UnixConn)) // if it stays, the next round tries again
	return nil
}

// adoptTunnel takes a tunnel even beyond the quota of connections.
func (p *proxy) adoptTunnel(c *wire.Conn) error {
	if err := errors.Join(c.SetDeadline(time.Now().Add(forwardTimeout)), c.Send(wire.Message{Tunnel: true})); err != nil {
		return err
	}

	return stream.ReceiveTunnel(c.Conn.(*net.UnixConn), func(d stream.TunnelDescription) (_ func([2]*stream.Conn), err error) {
		var resume func(ends [2]*stream.Conn, done func())
		switch flow := p.guard.Flow(d.Flow); d.Parser {
		case types.ParserHTTP:
			resume, err = p.http.Resume(flow, d.State)
		case types.ParserTLS:
			resume, err = p.tls.Resume(flow, d.State)
		default:
			err = fmt.Errorf("parser %d has no tunnels", d.Parser)
		}

		return func(ends [2]*stream.Conn) {
			counted := p.connections.Take(d.Flow)
			resume(ends, func() {
				if counted {
					p.connections.Release(d.Flow)
				}
			})
		}, err
	})
}
