package inquiry

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/netip"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/weirnet/weir/pkg/util/wait"
)

const (
	checkEvery     = time.Second
	maxConnections = 256
)

// Answerer is the agent's side. All fields are required.
type Answerer struct {
	HasPeers func() bool
	Follows  func(peer string) bool // whether this node learns of its new pods
	MTU      func() int             // of the packets that pods send to other nodes
	Logger   *slog.Logger
}

// Run listens at an address whenever the cluster has peers, until ctx ends.
func (a Answerer) Run(ctx context.Context, at netip.AddrPort) {
	var warned bool
	for ; ctx.Err() == nil; wait.Sleep(ctx, checkEvery) {
		if !a.HasPeers() {
			continue
		}

		err := a.listen(ctx, at)
		if err != nil && !warned {
			a.Logger.Warn("Peers cannot ask whether this node knows their pods; free the port", "error", err)
		}
		warned = err != nil
	}
}

func (a Answerer) listen(ctx context.Context, at netip.AddrPort) error {
	listener, err := net.ListenTCP("tcp", net.TCPAddrFromAddrPort(at))
	if err != nil {
		return err
	}

	ctx, stop := context.WithCancel(ctx)
	defer stop()
	var running errgroup.Group
	running.SetLimit(maxConnections)
	running.Go(func() error {
		for ctx.Err() == nil && a.HasPeers() {
			wait.Sleep(ctx, checkEvery)
		}
		return listener.Close()
	})

	for {
		conn, err := listener.Accept()
		if err != nil {
			stop()
			return running.Wait()
		}
		running.Go(func() error {
			a.answer(conn)
			return nil
		})
	}
}

// answer leaves all failures to the side that asks.
func (a Answerer) answer(conn net.Conn) {
	defer func() { _ = conn.Close() }()
	_ = conn.SetDeadline(time.Now().Add(exchangeTimeout))

	var peer string
	if _, err := fmt.Fscanln(io.LimitReader(conn, maxLine), &peer); err != nil {
		return
	}
	_, _ = fmt.Fprintf(conn, answerFormat, a.Follows(peer), min(a.MTU(), maxPacket))
	_, _ = io.CopyN(conn, conn, maxPacket)
}
